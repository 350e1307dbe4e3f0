use std::error::Error;
use std::fs;

use ollin_fuzz::Fuzz;
use ollin_protocol::units::ReplicaId;
use tempfile::TempDir;

use super::*;
use crate::TlsIdentity;
use crate::certificates::{self, NewReplica};

const ID: ReplicaId = ReplicaId::new(1);
const CERTIFICATE: &str = "replica-1/cert.pem";
const KEY: &str = "replica-1/key.pem";
const AUTHORITY: &str = "replica-1/ca.pem";

/// The certificate folder of a cluster with one replica.
struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        let out = tempfile::tempdir().unwrap();
        certificates::create(out.path(), &[NewReplica::full(ID, "host-1:7000".to_owned())]).unwrap();
        Self(out)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    /// Uses the file `name` with other contents, and returns the error. A replica's file is used to set up TLS, and any other to
    /// renew a certificate.
    fn fault_with(&self, name: &str, contents: impl AsRef<[u8]>) -> Option<String> {
        let (out, before) = (self.0.path(), self.read(name));
        let message = |error: &dyn Error| format!("{error}: {}", error.source().map(ToString::to_string).unwrap_or_default());
        fs::write(out.join(name), contents).unwrap();
        let fault = if name.starts_with("replica") {
            TlsIdentity::load(&out.join("replica-1")).and_then(|identity| identity.server()).err().map(|error| message(&error))
        } else {
            certificates::renew(out, ID).err().map(|error| message(&error))
        };
        fs::write(out.join(name), before).unwrap();
        fault
    }

    #[track_caller]
    fn assert_refused(&self, name: &str, contents: impl AsRef<[u8]>, cause: &str) {
        let fault = self.fault_with(name, contents).unwrap_or_default();
        assert!(fault.contains(name) && fault.contains(cause), "{name}, {cause}: {fault}");
        assert!(!fault.contains(self.read(name).lines().nth(1).unwrap()), "{fault}");
    }
}

#[test]
fn a_damaged_or_converted_file_is_refused_with_its_name_and_the_cause() {
    let folder = Folder::new();
    for name in [CERTIFICATE, KEY, AUTHORITY, "ca.pem", "ca-key.pem"] {
        let text = folder.read(name);
        let (_, der): (_, Vec<u8>) = PemObject::from_pem_slice(text.as_bytes()).unwrap();
        folder.assert_refused(name, der, "DER");
        folder.assert_refused(name, Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)), "UTF-16");
        folder.assert_refused(name, text.replace(text.lines().nth(2).unwrap(), ""), "missing or extra");
        folder.assert_refused(name, "\n", "empty");
        folder.assert_refused(name, "LS0tLS1CRUdJTiBD", "base64 -d");
        folder.assert_refused(name, "<html>", "no line -----BEGIN");
        folder.assert_refused(name, text.replace('\n', "\\n"), "line breaks");
        for cut in 12..text.len() - 27 {
            folder.assert_refused(name, &text[..cut], "no complete END line");
            folder.assert_refused(name, &text[cut..], "no complete BEGIN line");
        }
    }
}

#[test]
fn a_chain_in_the_wrong_order_is_told_apart_from_a_cut_chain_and_from_another_key() {
    let folder = Folder::new();
    let (own, authority) = (folder.read(CERTIFICATE), folder.read(AUTHORITY));
    folder.assert_refused(CERTIFICATE, format!("{authority}{own}"), "wrong order");
    folder.assert_refused(CERTIFICATE, format!("{authority}{authority}{own}"), "certificate number 3");
    folder.assert_refused(CERTIFICATE, format!("{}{authority}", &own[200..]), "no complete BEGIN line");
    folder.assert_refused(CERTIFICATE, format!("{}{authority}", &own[..200]), "no complete END line");
    folder.assert_refused(CERTIFICATE, &authority, "another certificate");
    let second = format!("begins in line {}", authority.lines().count() + 1);
    folder.assert_refused(AUTHORITY, format!("{authority}{}", &authority[..200]), &second);
}

#[test]
fn a_swapped_encrypted_or_indented_key_is_named_as_such() {
    let folder = Folder::new();
    let key = folder.read(KEY);
    folder.assert_refused(CERTIFICATE, &key, "holds a private key, expected a certificate");
    folder.assert_refused(KEY, folder.read(CERTIFICATE), "holds a certificate, expected a private key");
    folder.assert_refused(KEY, key.replace("PRIVATE", "ENCRYPTED PRIVATE"), "encrypted");
    folder.assert_refused(KEY, key.replacen('\n', "\nProc-Type: 4,ENCRYPTED\n\n", 1), "encrypted");
    for changed in [format!("  {key}"), format!("\"{key}\""), key.replace('\n', " ")] {
        folder.assert_refused(KEY, changed, "line 1 has more");
    }
}

#[test]
fn byte_order_marks_comments_and_damage_in_an_unused_section_are_accepted() {
    let folder = Folder::new();
    for name in [CERTIFICATE, KEY, AUTHORITY, "ca.pem", "ca-key.pem"] {
        assert_eq!(folder.fault_with(name, format!("\u{feff}{}", folder.read(name).replace('\n', "\r\n"))), None);
    }
    let (own, authority) = (folder.read(CERTIFICATE), folder.read(AUTHORITY));
    assert_eq!(folder.fault_with(CERTIFICATE, [b"caf\xe9\n", own.as_bytes()].concat()), None);
    assert_eq!(folder.fault_with(CERTIFICATE, format!("{}{own}{}", folder.read(KEY), &authority[..200])), None);
    assert_eq!(folder.fault_with(AUTHORITY, format!("{}{authority}", &own[200..])), None);
}

#[test]
fn an_endless_file_is_refused() {
    assert!(read_certificates(Path::new("/dev/zero")).unwrap_err().to_string().contains("more than"));
}

#[test]
fn explaining_a_fuzzed_pem_file_does_not_panic() {
    let section = "-----BEGIN CERTIFICATE-----\nMAEA\n-----END CERTIFICATE-----\n";
    Fuzz::new("pem-file").seeds([section.repeat(2).into_bytes()]).run(|bytes| {
        let file = PemFile { path: PathBuf::new(), text: String::from_utf8_lossy(bytes).into_owned() };
        let _ = (file.authorities(), file.first_certificate(), file.private_key());
    });
}
