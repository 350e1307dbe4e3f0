//! Tests of the module's thread with a token that refuses read-only sessions, returns its keys in pages, and can be slow or hang.
//! Each test needs a process of its own, as nextest gives it.

use std::assert_matches;
use std::time::Instant;

use alloy_primitives::Address;
use ollin_test_servers::soft_token::SoftToken;

use super::*;

const CKF_USER_PIN_COUNT_LOW: u64 = 0x1_0000;
const CKF_USER_PIN_FINAL_TRY: u64 = 0x2_0000;
const CKF_USER_PIN_LOCKED: u64 = 0x4_0000;
const CKR_FUNCTION_FAILED: u64 = 0x06;
const CKR_KEY_FUNCTION_NOT_PERMITTED: u64 = 0x68;
const CKR_SESSION_HANDLE_INVALID: u64 = 0xb3;

fn import(token: &SoftToken, number: u16) {
    token.import(&format!("{number:#066x}"), number).unwrap();
}

/// Returns a token with three keys, and the settings for it.
fn prepare() -> (SoftToken, ModuleSettings) {
    let token = SoftToken::create().unwrap();
    (1..=3).for_each(|number| import(&token, number));
    let settings =
        ModuleSettings { library: token.faulty_library().unwrap(), token_label: "ollin".to_owned(), pin_file: token.pin_file() };
    (token, settings)
}

/// Returns a token with three keys, its module and the keys' addresses.
fn start() -> (SoftToken, HardwareModule, [Address; 3]) {
    let (token, settings) = prepare();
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

#[tokio::test]
#[ignore = "needs SoftHSM"]
async fn one_keys_unclear_fault_keeps_the_session_while_no_login_would_succeed() {
    let (token, module, [faulty, sound, _]) = start();
    let started = Instant::now();
    // A new session would not be opened sooner.
    until(async || module.client.check_key(sound).await.is_ok() && started.elapsed() > Duration::from_secs(1)).await;
    token.set_fault("token-flags", CKF_USER_PIN_FINAL_TRY).unwrap();
    token.set_fault("broken-key", CKR_FUNCTION_FAILED).unwrap();
    module.client.check_key(faulty).await.unwrap_err();
    module.client.check_key(sound).await.unwrap();
}

#[tokio::test]
#[ignore = "needs SoftHSM"]
async fn a_new_key_is_found_although_requests_arrive_more_often_than_a_search_takes() {
    let (token, module, [sound, ..]) = start();
    import(&token, 4);
    // A search now takes half a second.
    token.set_fault("find-delay-ms", 100).unwrap();
    assert!(module.client.fault_of(&Address::ZERO).is_some(), "a missing key starts a listing");
    until(async || {
        module.client.check_key(sound).await.unwrap();
        module.client.wait_for_addresses().unwrap().len() == 4
    })
    .await;
}

#[tokio::test]
#[ignore = "needs SoftHSM"]
async fn a_locked_token_and_the_first_listing_are_reported_until_they_end() {
    let (token, settings) = prepare();
    token.set_fault("token-flags", CKF_USER_PIN_LOCKED).unwrap();
    token.set_fault("read-delay-ms", 200).unwrap();
    let module = HardwareModule::start(settings, None).unwrap();
    until(async || matches!(module.client.fault().as_deref(), Some(ModuleError::Locked))).await;
    token.set_fault("token-flags", 0).unwrap();
    until(async || matches!(module.client.fault().as_deref(), Some(ModuleError::Listing))).await;
    until(async || module.client.fault().is_none()).await;
}

#[tokio::test]
#[ignore = "needs SoftHSM"]
async fn an_earlier_wrong_pin_of_somebody_else_does_not_make_a_failed_login_a_refusal() {
    let (token, settings) = prepare();
    token.set_fault("token-flags", CKF_USER_PIN_COUNT_LOW).unwrap();
    token.set_fault("login-error", CKR_FUNCTION_FAILED).unwrap();
    let module = HardwareModule::start(settings, None).unwrap();
    let fault = module.client.wait_for_addresses().unwrap_err();
    assert_matches!(*fault, ModuleError::LoginFailed { .. });
}
