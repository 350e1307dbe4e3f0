//! Tests `ollin node check` with a folder or an archive in place of the release's file.

use crate::host::OperatorShell;

const INSTALLED: &str = "node_modules/@aztec/validator-ha-signer/dest/db/schema.js";

#[tokio::test]
async fn node_check_finds_the_file_in_a_folder_unless_there_are_none_or_several() {
    let host = OperatorShell::new();
    host.write(&format!("installed/{INSTALLED}"), "export const SCHEMA_VERSION = 1;");
    host.write("unpacked/package/dest/db/schema.js", "export const SCHEMA_VERSION = 1;");
    for folder in ["installed", "installed/node_modules/@aztec", "unpacked", "unpacked/package", "unpacked/package/dest/db/"] {
        let checked = host.run(&format!("node check {folder} --json")).await;
        assert_eq!(checked.assert_contains(&format!("checking {folder}")).json()["schema_version"], 1);
    }
    host.run("node check .").await.assert_exit(1).assert_contains("dest/db/schema.js").assert_contains("name the file itself");
    host.write("installed/schema.js", "");
    host.run("node check installed").await.assert_exit(1).assert_contains(INSTALLED).assert_contains("name one of them");
}

#[tokio::test]
async fn node_check_names_the_file_to_unpack_from_an_archive() {
    let host = OperatorShell::new();
    let gzip = |bytes| [vec![0x1f, 0x8b], vec![8; bytes]].concat();
    for archive in [gzip(100), gzip(2 << 20), [&[0; 257][..], b"ustar"].concat()] {
        std::fs::write(host.path("release"), archive).unwrap();
        host.run("node check release").await.assert_exit(1).assert_contains("`ollin node check package/dest/db/schema.js`");
    }
}
