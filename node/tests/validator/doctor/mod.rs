//! Tests `ollin doctor` by causing every problem that it can diagnose.

mod chain;
mod files;
mod fixture;
mod hardware_module;
mod p2p;
mod replicas;

use ollin_doctor::CheckCode;

use fixture::DoctorFixture;

#[tokio::test]
#[ignore = "needs the development L1 and SoftHSM"]
async fn the_doctor_command_detects_every_known_problem_and_suggests_a_fix() {
    let patient = DoctorFixture::new().await;
    let running = replicas::before_the_first_checkpoint(&patient).await;
    files::settings_and_disk(&patient).await;
    files::keystore(&patient).await;
    files::signer_certificate(&patient).await;
    hardware_module::diagnose(&patient).await;
    files::certificates(&patient).await;
    p2p::key_ports_and_peers(&patient).await;
    tokio::join!(chain::endpoints(&patient), chain::clock(&patient), chain::rollup(&patient));
    replicas::at_work(&patient, running).await;
    tokio::join!(chain::blobs(&patient), chain::stake(&patient));
    assert_eq!(Vec::from_iter(patient.provoked.take()), CheckCode::ALL);
}
