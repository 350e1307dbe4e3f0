//! Gives a command that an outage has stopped the same cause and next step as the status.

use ollin_schema::view::{Outage, OutageCause};
use ollin_schema::{CommandRefused, RefusalCode};

/// Returns `refusal` with the status's `diagnosis`, if that explains it.
pub(crate) fn explain(refusal: CommandRefused, diagnosis: &[Outage]) -> CommandRefused {
    // A halted replica's only outage is its own halt.
    let is_halted = refusal.code == RefusalCode::Halted;
    let explains = |outage: &&Outage| if is_halted { outage.cause == OutageCause::Halted } else { outage.stops_signing };
    let Some(outage) = diagnosis.iter().find(explains) else { return refusal };
    if refusal.code == RefusalCode::NotLeader && outage.cause == OutageCause::LogsLost {
        // The client would wait for a leader, and none can be elected.
        CommandRefused::new(RefusalCode::QuorumLost, &outage.message)
    } else if is_halted || refusal.code == RefusalCode::NotLeader {
        CommandRefused::new(refusal.code, &outage.message)
    } else {
        CommandRefused::new(refusal.code, format!("{}. In addition, {}", refusal.message, outage.message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explained(code: RefusalCode, cause: OutageCause, stops_signing: bool) -> (RefusalCode, String) {
        let outage = Outage { cause, replicas: Vec::new(), stops_signing, message: "diagnosis".to_owned(), command: None };
        let CommandRefused { code, message } = explain(CommandRefused::new(code, "own"), &[outage]);
        (code, message)
    }

    #[test]
    fn a_refusal_in_an_outage_gives_the_diagnosis_and_never_hides_an_unknown_outcome() {
        use OutageCause::{Halted, LogsLost, Stopped};
        use RefusalCode::{NotLeader, QuorumLost, Unknown};
        assert_eq!(explained(NotLeader, LogsLost, true), (QuorumLost, "diagnosis".to_owned()));
        assert_eq!(explained(NotLeader, Stopped, true), (NotLeader, "diagnosis".to_owned()));
        assert_eq!(explained(RefusalCode::Halted, Halted, false), (RefusalCode::Halted, "diagnosis".to_owned()));
        assert_eq!(explained(Unknown, LogsLost, true), (Unknown, "own. In addition, diagnosis".to_owned()));
        assert_eq!(explained(NotLeader, Stopped, false), (NotLeader, "own".to_owned()));
    }
}
