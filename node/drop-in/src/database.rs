//! The database port: the PostgreSQL protocol, with the meaning of the statements that official nodes send and of no others.

mod error;
mod execute;
#[cfg(test)]
mod fuzz;
mod login;
mod parameters;
mod row;
mod session;
mod statement;
mod wire;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use crate::desk::Desk;
use crate::listener::{Access, Arrival};
use crate::secrets::Login;
use error::SqlError;
pub use login::database_name;
use session::{Next, Session};
use wire::{Ended, Wire};

/// Serves a connection until its client closes it.
pub(crate) async fn serve(arrival: Arrival, access: Arc<Access>, desk: Arc<Desk>) {
    let Arrival { stream, peer, mut guest } = arrival;
    let Some(Some(mut wire)) = guest.during(login::negotiate(stream, access.tls.as_ref())).await else { return };
    let conversation = async {
        let name = database_name(desk.parts.log.cluster_id());
        let login = guest.during(login::log_in(&mut wire, &access, &name)).await.ok_or(Ended::Closed)??;
        let _place = guest.seat().ok_or(SqlError::TooManyConnections)?;
        login::welcome(&mut wire).await?;
        Client { peer, login, access: &access, desk: &desk }.converse(&mut wire).await
    };
    if let Err(Ended::Fatal(error)) = conversation.await {
        tell(&desk, peer, &error);
        wire.dismiss(&error).await;
    }
}

/// One that has logged in.
struct Client<'a> {
    peer: SocketAddr,
    /// `None` where the ports have no secrets.
    login: Option<Login>,
    access: &'a Access,
    desk: &'a Desk,
}

impl Client<'_> {
    async fn converse(&self, wire: &mut Wire) -> Result<(), Ended> {
        let mut session = Session::default();
        loop {
            *self.desk.last_used.lock() = Instant::now();
            let message = wire.receive().await?;
            let outcome = match session.step(message, self.desk.log.require_family(), &mut wire.outbox) {
                Ok(Next::Read) => continue,
                Ok(Next::End) => return Ok(()),
                Ok(Next::Execute(_)) if self.is_revoked() => return Err(SqlError::Login.into()),
                Ok(Next::Execute(portal)) => execute::execute(self.desk, &portal).await,
                Err(error) => Err(error),
            };
            session.conclude(outcome.inspect_err(|error| tell(self.desk, self.peer, error)), &mut wire.outbox);
        }
    }

    fn is_revoked(&self) -> bool {
        self.access.secrets.as_ref().zip(self.login.as_ref()).is_some_and(|(secrets, login)| !secrets.still_has(login))
    }
}

fn tell(desk: &Desk, peer: SocketAddr, error: &SqlError) {
    desk.activity.refused(error.reason(), &format!("{peer} at the database port: {error}"));
}
