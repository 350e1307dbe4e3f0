//! The files of a node's companion.

pub use ollin_folder::source::COMPANION_SETTINGS;
use ollin_folder::source::{Files, NodeOverride, OVERRIDE_FILE, env_file, text_of};

pub const COMPANION_AUTHORITY: &str = "companion/ca.pem";
/// The list of replicas. A running companion reads it again, as it does its secret.
pub const COMPANION_HOSTS: &str = "companion/replica-hosts";
pub const COMPANION_SECRET: &str = "companion/secret";

pub fn companion_setting(files: &Files, name: &str) -> Option<String> {
    env_file::parse(&text_of(files, COMPANION_SETTINGS)).remove(name)
}

pub fn companion_image(files: &Files) -> Option<String> {
    Some(NodeOverride::of(files)?.companion?.image)
}

/// Returns the files that give a companion its `previous` settings and image back, and that leave its node's as they are.
pub fn reverted_files(present: &Files, mut previous: Files) -> Files {
    let [old_database, database] = [&previous, present].map(|files| companion_setting(files, "OLLIN_DATABASE_NAME"));
    // After `cluster recover`, the previous name belongs to the replicas that were given up.
    if old_database != database {
        previous.remove(COMPANION_SETTINGS);
    }
    let old_image = companion_image(&previous).filter(|old| companion_image(present).as_ref() != Some(old));
    previous.remove(OVERRIDE_FILE);
    if let Some((mut file, image)) = NodeOverride::of(present).zip(old_image)
        && let Some(companion) = &mut file.companion
    {
        companion.image = image;
        previous.insert(OVERRIDE_FILE.to_owned(), file.to_string().into_bytes());
    }
    previous.retain(|path, file| present.get(path).is_some_and(|present| present != file));
    previous
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: &str, text: &str) -> Files {
        [(path.to_owned(), text.into())].into()
    }

    #[test]
    fn a_reverted_override_has_the_old_image_and_the_nodes_new_settings() {
        let with = |url: &str, image: &str| {
            file(
                OVERRIDE_FILE,
                &format!("services: {{node: {{environment: {{URL: {url}}}}}, ollin-companion: {{image: {image}}}}}"),
            )
        };
        let reverted = reverted_files(&with("new", "b"), with("old", "a"));
        assert_eq!(NodeOverride::of(&reverted).unwrap(), NodeOverride::of(&with("new", "a")).unwrap());
    }

    #[test]
    fn a_companion_gets_its_settings_back_unless_they_name_another_cluster() {
        let present = file(COMPANION_SETTINGS, "OLLIN_DATABASE_NAME=new\nAZTEC_PORT=1");
        let previous = file(COMPANION_SETTINGS, "OLLIN_DATABASE_NAME=new");
        assert_eq!(reverted_files(&present, previous.clone()), previous);
        assert!(reverted_files(&present, file(COMPANION_SETTINGS, "OLLIN_DATABASE_NAME=old")).is_empty());
    }
}
