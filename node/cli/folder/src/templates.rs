//! The files of `deploy` that are part of the generated folders.

pub(crate) const COMPOSE_FILE: &str = include_str!("../../../../deploy/compose.operator.yml");
pub(crate) const COMPOSE_SIGNING: &str = include_str!("../../../../deploy/compose.signing.yml");
pub(crate) const COMPOSE_COMPANION: &str = include_str!("../../../../deploy/compose.companion.yml");
pub(crate) const COMPOSE_START: &str = include_str!("../../../../deploy/init/start-compose");
/// The script that runs `ollin` from the image.
pub const OLLIN_SCRIPT: &str = include_str!("../../../../deploy/ollin");
pub(crate) const SYSTEMD_START: &str = include_str!("../../../../deploy/init/start-systemd");
pub(crate) const SYSTEMD_SIGNING: &str = include_str!("../../../../deploy/init/signing.conf");
pub(crate) const COMPOSE_START_COMPANION: &str = include_str!("../../../../deploy/init/start-companion-compose");
pub(crate) const SYSTEMD_START_COMPANION: &str = include_str!("../../../../deploy/init/start-companion-systemd");
/// The beginning of the script `start-hosts`, to which a line for each host is appended.
pub(crate) const START_HOSTS: &str = include_str!("../../../../deploy/init/start-hosts");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::parse_yaml;

    #[test]
    fn the_units_and_the_replicas_compose_file_ask_for_a_larger_share_of_the_processor() {
        assert_eq!(parse_yaml(COMPOSE_FILE).unwrap()["services"]["aztec-sequencer"]["cpu_shares"], 32_768);
        for unit in [include_str!("../../../../deploy/ollin.service"), include_str!("../../../../deploy/ollin-companion.service")]
        {
            assert!(unit.lines().any(|line| line == "CPUWeight=1000"));
        }
    }
}
