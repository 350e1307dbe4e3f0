//! The `nodeAdmin_*` methods that make sense on a replica.

use crate::call::{Outcome, Params, result};
use crate::envelope::Api;
use crate::port::AdminViews;

/// Methods of the admin port. Those that change a running node (`setConfig`, `rollbackTo`, ...) are `Method not found`: a
/// setting that one replica had and the others not would make them build different checkpoints.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AdminMethod {
    Config,
}

/// The admin API over its views.
pub(crate) struct AdminApi<'a>(pub(crate) &'a AdminViews);

impl Api for AdminApi<'_> {
    type Method = AdminMethod;

    fn find(&self, namespace: &str, name: &str) -> Option<AdminMethod> {
        match (namespace, name) {
            ("nodeAdmin", "getConfig") => Some(AdminMethod::Config),
            _ => None,
        }
    }

    async fn call(&self, method: AdminMethod, _: Params) -> Outcome {
        match method {
            AdminMethod::Config => result(&self.0.config),
        }
    }
}
