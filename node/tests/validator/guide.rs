//! Runs the commands in the table of `docs/native/validator.md`, row by row.

use crate::cluster::{self, ADMIN, LoopbackCluster, PUBLIC};
use crate::host::{FinishedCommand, RECIPIENT, address, on_l1, until, whole};
use crate::relay;

/// The commands from the table in `docs/native/validator.md`, with placeholders that the test fills in as earlier commands
/// produce the values.
struct Rows(Vec<String>);

impl Rows {
    fn read() -> Self {
        let page = include_str!("../../../docs/native/validator.md");
        Self(page.lines().filter_map(|line| Some(line.split_once("| `ollin ")?.1.strip_suffix("` |")?.to_owned())).collect())
    }

    fn fill(&mut self, placeholder: &str, value: impl ToString) {
        self.0.iter_mut().for_each(|row| *row = row.replace(placeholder, &value.to_string()));
    }

    fn next(&mut self) -> String {
        self.0.remove(0)
    }
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn the_manuals_commands_take_a_validator_from_key_creation_to_stake_withdrawal() {
    let (l1, stranger, withdrawer) = on_l1().await;
    let (cluster, mut rows) = (LoopbackCluster::new(&l1, &stranger, 1), Rows::read());
    let host = cluster.host(1);
    rows.fill("AZTEC_ADDRESS", RECIPIENT);
    rows.fill("WITHDRAWER", withdrawer);
    rows.fill("NETWORK", "local");
    rows.fill("ADMIN_URL", cluster.url(1, ADMIN));
    rows.fill("NODE_URL", cluster.url(1, PUBLIC));
    (1..=3).for_each(|id| rows.fill(&format!("HOST_{id}"), cluster.address(id)));
    let in_time = async |row: String| until(&row, async || host.run(&row).await, |ran| ran.exit == 0).await;
    let confirming = async |row: String| host.run_with_input(&row, "yes\nyes\n").await.assert_exit(0);
    // Make the rollup's initial attester exit, so that every committee consists of this cluster's attester.
    let first = &l1.info().validators[0];
    host.write("first.key", first.private_key);
    stranger.run_json(&format!("sequencer exit {} --key-file first.key --yes", first.address)).await;

    host.run(&rows.next()).await.assert_exit(0).assert_contains("Write these words down");
    host.run(&rows.next()).await.assert_exit(0).assert_contains("valid");
    let listed = host.run_json(&rows.next()).await["attesters"][0].take();
    let (attester, publisher) = (address(&listed["address"]), address(&listed["publishers"][0]));
    rows.fill("ATTESTER", attester);
    l1.set_balance(publisher, whole(1)).await.unwrap();
    host.run(&rows.next()).await.assert_exit(0);
    let start = rows.next();
    let replicas = [1, 2, 3].map(|id| cluster::start(&cluster.host(id), &start));
    let create = rows.next();
    until(&create, async || host.run(&create).await, |ran| ran.exit == 0 || ran.err.contains("(exists)")).await;
    confirming(rows.next()).await.assert_contains("Stakes 100 ");
    confirming(rows.next()).await.assert_contains("Admits the first 1 of 1");
    assert_eq!(l1.staking_balance(withdrawer).await.unwrap(), whole(200));
    in_time(rows.next()).await.assert_contains("healthy");

    let look = async || stranger.run(&format!("sequencer status {attester} --epochs 1 --json")).await;
    let has_proposed = |ran: &FinishedCommand| ran.json()["attesters"][0]["performance"]["proposals"]["done"].as_u64() > Some(0);
    let seen = until("a checkpoint of the new attester", look, has_proposed).await.json()["attesters"][0].take();
    assert_eq!(address(&seen["publishers"][0]["address"]), publisher, "known from L1 alone");
    let unindexed = stranger.with("ETHEREUM_HOSTS", relay::without(&l1, "eth_getTransactionByHash").await);
    let seen = unindexed.run_json(&format!("sequencer status {attester}")).await["attesters"][0].take();
    assert_eq!(address(&seen["publishers"][0]["address"]), publisher, "also where no transaction is found by its hash");
    let status = in_time(rows.next()).await;
    status.assert_contains("validating").assert_contains("(100%); committee").assert_contains(&format!("{publisher} holds 0.9"));
    let doctor = in_time(rows.next()).await;
    let exit = confirming(rows.next()).await;
    exit.assert_contains("keep the replicas running until");
    println!("{}\n{}\n{}{}", status.out, doctor.out, exit.err, exit.out);

    drop(replicas);
    l1.leap_to(look().await.json()["attesters"][0]["exit"]["finalizable_at"].as_u64().unwrap()).await.unwrap();
    confirming(rows.next()).await;
    assert_eq!((l1.staking_balance(withdrawer).await.unwrap(), rows.0), (whole(300), Vec::new()));
}
