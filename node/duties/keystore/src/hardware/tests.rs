//! Tests of the module's thread with a token that refuses read-only sessions, returns its keys in pages, and can be slow or hang.
//! Each test needs a process of its own, as nextest gives it.

use std::time::Instant;

use alloy_primitives::Address;
use ollin_test_servers::soft_token::SoftToken;

use super::*;

const CKR_KEY_FUNCTION_NOT_PERMITTED: u64 = 0x68;
const CKR_SESSION_HANDLE_INVALID: u64 = 0xb3;

fn import(token: &SoftToken, number: u16) {
    token.import(&format!("{number:#066x}"), number).unwrap();
}

/// Returns a token with three keys, its module and the keys' addresses.
fn start() -> (SoftToken, HardwareModule, [Address; 3]) {
    let token = SoftToken::create().unwrap();
    (1..=3).for_each(|number| import(&token, number));
    let settings =
        ModuleSettings { library: token.faulty_library().unwrap(), token_label: "ollin".to_owned(), pin_file: token.pin_file() };
    let module = HardwareModule::start(settings, None).unwrap();
    let addresses = Vec::from_iter(module.client.wait_for_addresses().unwrap()).try_into().unwrap();
    (token, module, addresses)
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    let mut ticks = tokio::time::interval(Duration::from_millis(50));
    while !holds().await {
        assert!(Instant::now() < deadline, "the condition does not come true");
        ticks.reset();
        ticks.tick().await;
    }
}

#[tokio::test]
#[ignore = "needs SoftHSM"]
async fn signing_waits_for_no_listing_after_a_keys_fault_a_lost_session_or_an_import() {
    let (token, module, [sound, faulty, _]) = start();
    let client = &module.client;
    (4..=18).for_each(|number| import(&token, number));
    // A listing now takes at least 6 s.
    token.set_fault("read-delay-ms", 100).unwrap();
    let sign = async || client.sign(sound, probe_root(), Duration::from_secs(4)).await.unwrap();
    for code in [CKR_KEY_FUNCTION_NOT_PERMITTED, CKR_SESSION_HANDLE_INVALID] {
        token.set_fault("sign-error", code).unwrap();
        client.check_key(faulty).await.unwrap_err();
        token.set_fault("sign-error", 0).unwrap();
        assert!(client.fault_of(&sound).is_none());
        sign().await;
    }
    assert!(client.fault_of(&Address::ZERO).is_some(), "a missing key starts a listing");
    until(async || {
        sign().await;
        client.wait_for_addresses().unwrap().len() == 18 && client.fault_of(&faulty).is_none()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs SoftHSM"]
async fn a_call_that_never_returns_is_replaced_even_if_the_pins_file_has_vanished() {
    let (token, module, [key, ..]) = start();
    let client = &module.client;
    std::fs::remove_file(token.pin_file()).unwrap();
    until(async || client.pin_file_fault().is_some()).await;
    token.set_fault("sign-hangs", 1).unwrap();
    client.sign(key, probe_root(), Duration::from_secs(3)).await.unwrap_err();
    until(async || client.hangs()).await;
    token.set_fault("sign-hangs", 0).unwrap();
    until(async || client.check_key(key).await.is_ok()).await;
    assert!(client.fault().is_none());
}
