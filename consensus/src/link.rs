//! A service's way to the other replicas: the log says who they are, and does not read what they tell each other.

use std::time::Duration;

use bytes::Bytes;
use ollin_link::{Envelope, MemberKind, Service, WireError};
use ollin_protocol::units::ReplicaId;

use crate::transport::{Client, Shared};

/// A replica that was silent for longer would only be waited for.
const SILENT: Duration = Duration::from_secs(3);

/// One service's way to the other full replicas.
#[derive(Clone)]
pub struct Link {
    pub(crate) service: Service,
    pub(crate) shared: Shared,
    pub(crate) client: Client,
}

impl Link {
    /// The other full members that were heard a moment ago.
    pub fn replicas(&self) -> Vec<ReplicaId> {
        let others = self.shared.members().into_iter().filter(|(_, member)| member.name != self.shared.me.name);
        others
            .filter(|(id, member)| {
                member.kind == MemberKind::Full && self.shared.last_heard(*id).is_some_and(|ago| ago <= SILENT)
            })
            .map(|(_, member)| member.name)
            .collect()
    }

    /// Asks the same service of another replica.
    ///
    /// # Errors
    /// [`WireError`]: no answer within `wait`, or a replica that does not serve it.
    pub async fn ask(&self, replica: ReplicaId, bytes: &[u8], wait: Duration) -> Result<Bytes, WireError> {
        let envelope =
            Envelope { cluster: self.shared.me.cluster, service: self.service.number, message: Bytes::copy_from_slice(bytes) };
        self.client.send_envelope(replica, envelope.encode(), wait).await
    }
}
