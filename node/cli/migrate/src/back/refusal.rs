//! The refusal of the way back.

use ollin_schema::{CommandRefused, RefusalCode};

pub(super) fn refusal(message: impl Into<String>) -> CommandRefused {
    CommandRefused::new(RefusalCode::WayBack, message)
}
