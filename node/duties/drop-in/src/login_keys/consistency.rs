//! Compares the login keys file with the secrets file and with the cluster's attesters. A mistyped name or address would otherwise
//! be found by a refused duty.

use std::collections::BTreeSet;
use std::time::Duration;

use alloy_primitives::Address;

use super::KeysByLogin;
use crate::listener::AccessControl;
use crate::memo::Memo;
use crate::signing_service::SigningService;

/// The interval between comparisons. A mismatch is reported when two in a row find it, because the files are reloaded one by one.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A way in which the login keys file disagrees with the rest of the setup. It names the first of the affected items.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginMismatch {
    #[error("the login {0} has a secret, but no line in OLLIN_PORTS_LOGIN_KEYS_FILE, so it may sign nothing")]
    NoKeys(String),
    #[error("OLLIN_PORTS_LOGIN_KEYS_FILE names the login {0}, which OLLIN_PORTS_SECRET_FILE lacks")]
    NoSecret(String),
    #[error("no login with a secret may use attester {0}: add it to OLLIN_PORTS_LOGIN_KEYS_FILE, or release it")]
    NoLogin(Address),
    /// The address may be a key that is about to be added, or a publisher that only a node holds.
    #[error(
        "OLLIN_PORTS_LOGIN_KEYS_FILE lists {0}, which is no attester or publisher of this cluster: if a node attests with it, run \
         `ollin attester add`"
    )]
    UnknownAddress(Address),
}

/// Publishes the mismatches forever. Does nothing without a login keys file.
pub(crate) async fn check_forever(service: &SigningService, access: &AccessControl) -> ! {
    let Some((secrets, login_keys)) = access.secrets.as_ref().zip(access.login_keys.as_ref()) else {
        std::future::pending().await
    };
    let log = &service.log;
    let mut before = Vec::new();
    let mut latest = Memo::new();
    loop {
        let logins: BTreeSet<_> = secrets.logins().iter().map(|login| login.name().to_owned()).collect();
        let applied = *log.applied().borrow();
        let keystore = service.parts.keystore.as_ref();
        let versions = (applied, login_keys.fingerprint(), keystore.map(|keystore| keystore.keys_version()));
        let found = latest.get((logins, versions), |(logins, _)| {
            let keys = login_keys.in_effect.lock().keys.clone();
            let senders = keystore.into_iter().flat_map(|keystore| keystore.node_senders(log));
            let known = log.attesters().into_iter().map(|(attester, _)| attester).chain(senders).collect();
            mismatches(&keys, logins, &service.claims.unreleased_attesters(), &known)
        });
        service.activity.set_login_mismatches(found.iter().filter(|one| before.contains(*one)).cloned().collect());
        before.clone_from(found);
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Returns at most one mismatch of each kind. `known` holds all accounts of the cluster, including released attesters.
fn mismatches(
    keys: &KeysByLogin,
    logins: &BTreeSet<String>,
    attesters: &[Address],
    known: &BTreeSet<Address>,
) -> Vec<LoginMismatch> {
    let usable: BTreeSet<_> =
        logins.iter().filter_map(|login| keys.get(login)).flat_map(|listed| listed.iter().copied()).collect();
    let found = [
        logins.iter().find(|login| !keys.contains_key(*login)).cloned().map(LoginMismatch::NoKeys),
        keys.keys().find(|login| !logins.contains(*login)).cloned().map(LoginMismatch::NoSecret),
        attesters.iter().find(|attester| !usable.contains(*attester)).copied().map(LoginMismatch::NoLogin),
        usable.difference(known).next().copied().map(LoginMismatch::UnknownAddress),
    ];
    found.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::LoginMismatch::{NoKeys, NoLogin, NoSecret, UnknownAddress};
    use super::*;

    #[test]
    fn a_mistyped_name_and_a_mistyped_or_missing_address_are_found() {
        let [attester, publisher, mistyped] = [1, 2, 3].map(Address::repeat_byte);
        let found = |file: String| {
            mismatches(
                &super::super::parse(&file).unwrap(),
                &["alice-1".to_owned()].into(),
                &[attester],
                &[attester, publisher].into(),
            )
        };
        assert_eq!(found(format!("alice-1 {attester} {publisher}")), []);
        assert_eq!(found(format!("alice1 {attester}")), [NoKeys("alice-1".into()), NoSecret("alice1".into()), NoLogin(attester)]);
        assert_eq!(found(format!("alice-1 {mistyped}")), [NoLogin(attester), UnknownAddress(mistyped)]);
        assert_eq!(found(format!("alice-1 {publisher}")), [NoLogin(attester)]);
    }
}
