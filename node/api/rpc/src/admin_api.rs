//! The subset of the official `nodeAdmin_*` JSON-RPC methods that a replica supports.

use crate::call::{MethodResult, Params, result};
use crate::envelope::Api;
use crate::port::AdminViews;

/// A JSON-RPC method of the admin port.
///
/// Official methods that change a running node, such as `setConfig` and `rollbackTo`, return `Method not found`. Replicas with
/// different settings would build different checkpoints.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AdminMethod {
    Config,
}

/// The JSON-RPC API of the admin port, served from `AdminViews`.
pub(crate) struct AdminApi<'a>(pub(crate) &'a AdminViews);

impl Api for AdminApi<'_> {
    type Method = AdminMethod;

    fn find(&self, namespace: &str, name: &str) -> Option<AdminMethod> {
        match (namespace, name) {
            ("nodeAdmin", "getConfig") => Some(AdminMethod::Config),
            _ => None,
        }
    }

    async fn call(&self, method: AdminMethod, _: Params) -> MethodResult {
        match method {
            AdminMethod::Config => result(&self.0.config),
        }
    }
}
