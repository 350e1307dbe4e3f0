//! Puts the diagnosis of an outage at the top of the report, in place of the lines that only follow from it.

use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{Outage, OutageCause};

use crate::check_code::CheckCode;
use crate::report::CheckResult;

impl CheckCode {
    /// Returns the code of the line about `outage`. `own` is the replica that is examined, if it is only one.
    pub fn of_outage(outage: &Outage, own: Option<ReplicaId>) -> Self {
        let is_own = own.is_none_or(|own| outage.replicas.contains(&own));
        match outage.cause {
            _ if outage.stops_signing => Self::NoQuorum,
            OutageCause::Halted | OutageCause::Waiting if is_own => Self::TakesNoPart,
            OutageCause::Stopped
            | OutageCause::Failing
            | OutageCause::DiskFull
            | OutageCause::CutOff
            | OutageCause::Starved
            | OutageCause::Halted
            | OutageCause::Waiting
            | OutageCause::LogsLost
            | OutageCause::NoLeader
            | OutageCause::Silent => Self::MemberSilent,
        }
    }

    /// Checks whether a line with this code only repeats `outages`. The checks of the ports stay if the network may be the cause,
    /// because they name the address that fails.
    pub fn follows_from(self, outages: &[Outage]) -> bool {
        let network_causes = [OutageCause::CutOff, OutageCause::Starved, OutageCause::Silent, OutageCause::NoLeader];
        let suspects_network = outages.iter().any(|outage| network_causes.contains(&outage.cause));
        let is_about_members =
            [Self::NoQuorum, Self::TakesNoPart, Self::MemberSilent, Self::NotRunning, Self::VersionsUntold].contains(&self);
        let is_about_ports = [Self::PeerUnreachable, Self::InboundUntold].contains(&self);
        !outages.is_empty() && (is_about_members || (is_about_ports && !suspects_network))
    }
}

/// Returns the lines of replica `own`, beginning with its `outages`.
pub(crate) fn put_first(outages: &[Outage], own: ReplicaId, lines: Vec<CheckResult>) -> Vec<CheckResult> {
    let causes = outages.iter().map(|outage| CheckCode::of_outage(outage, Some(own)).with_message(&outage.message));
    causes.chain(lines.into_iter().filter(|line| !line.code.is_some_and(|code| code.follows_from(outages)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_diagnosis_comes_first_and_replaces_the_checks_of_the_ports_unless_the_network_is_suspected() {
        let codes = |cause| {
            let outage = Outage { cause, replicas: Vec::new(), stops_signing: true, message: String::new(), command: None };
            let lines = [CheckCode::DiskLow, CheckCode::PeerUnreachable].map(|code| code.with_message(""));
            Vec::from_iter(put_first(&[outage], ReplicaId::new(1), lines.into()).into_iter().filter_map(|line| line.code))
        };
        assert_eq!(codes(OutageCause::Stopped), [CheckCode::NoQuorum, CheckCode::DiskLow]);
        assert_eq!(codes(OutageCause::Silent), [CheckCode::NoQuorum, CheckCode::DiskLow, CheckCode::PeerUnreachable]);
    }
}
