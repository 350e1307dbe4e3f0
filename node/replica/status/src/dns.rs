//! The warning about DNS. Docker and Kubernetes drop the name of a stopped container, which is no fault of the name servers.

use std::time::{Duration, Instant};

use ollin_consensus::MemberView;
use ollin_schema::view::{StatusWarning, WarningCode};
use ollin_tcp::NameCache;

/// The time for which lookups must fail before the status warns. A member that has stopped counts as down by then.
const REPORT_DELAY: Duration = MemberView::SILENCE_TIMEOUT.saturating_add(Duration::from_secs(1));

#[derive(Default)]
pub(crate) struct DnsWarning {
    failing_since: Option<Instant>,
}

impl DnsWarning {
    /// Returns the warning if lookups keep failing for any name but those that only stopped members have.
    pub(crate) fn poll(&mut self, names: &NameCache, others: &[&MemberView], now: Instant) -> Option<StatusWarning> {
        let (running, down): (Vec<&MemberView>, Vec<_>) =
            others.iter().partition(|member| member.last_heard.is_some_and(|ago| ago < MemberView::SILENCE_TIMEOUT));
        let unused =
            down.into_iter().filter_map(host_name).filter(|name| running.iter().all(|member| host_name(member) != Some(name)));
        // If nobody is heard and a name has never resolved, DNS may be the reason why the members seem to be down.
        let ignored = unused.filter(|name| !running.is_empty() || names.has_resolved(name));
        let message = names.warning_except(&Vec::from_iter(ignored));
        self.failing_since = message.as_ref().map(|_| self.failing_since.unwrap_or(now));
        let has_lasted = now.saturating_duration_since(self.failing_since?) >= REPORT_DELAY;
        has_lasted.then_some(StatusWarning { code: WarningCode::Dns, message: message? })
    }
}

fn host_name(member: &MemberView) -> Option<&str> {
    member.address.rsplit_once(':').map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use ollin_consensus::{MemberKind, RaftId};
    use ollin_protocol::units::ReplicaId;

    use super::*;

    fn member(id: u64, last_heard: Option<Duration>) -> MemberView {
        MemberView {
            id: ReplicaId::new(id),
            raft_id: RaftId::new(id),
            kind: MemberKind::Full,
            address: format!("replica-{id}:7000"),
            voter: true,
            lag: None,
            program: None,
            last_heard,
            last_answer: None,
            round_trip: None,
            sign: None,
            stored: None,
        }
    }

    #[tokio::test]
    async fn the_missing_name_of_a_stopped_member_causes_no_warning_about_dns() {
        let names = NameCache::new(|_| Err(std::io::ErrorKind::NotFound.into()));
        assert!(names.resolve("replica-3", 7000).await.is_err());
        let warns_while_hearing = |heard: &[u64]| {
            let mut members = [2, 3, 4].map(|id| member(id, heard.contains(&id).then_some(Duration::ZERO)));
            members[2].address = "replica-3:7001".to_owned();
            let members = members.each_ref();
            let mut warning = DnsWarning::default();
            assert_eq!(warning.poll(&names, &members, Instant::now()), None);
            warning.poll(&names, &members, Instant::now() + REPORT_DELAY).is_some()
        };
        assert!(!warns_while_hearing(&[2]));
        assert!(warns_while_hearing(&[2, 3]));
        assert!(warns_while_hearing(&[4]), "a running member shares the name");
        assert!(warns_while_hearing(&[]));
    }
}
