//! Implements `ollin attester add` and `ollin attester release`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use alloy_primitives::Address;
use ollin_consensus::format_error_chain;
use ollin_console::address::AddressList;
use ollin_console::errln;
use ollin_guard::interchange::Interchange;
use ollin_protocol::units::Slot;
use ollin_schema::view::AttestersChanged;
use ollin_schema::{AddAttestersRequest, DropInRequest, DutiesRequest, DutiesResponse, RefusalCode};
use ollin_stake::display::date;
use ollin_text::{counted, counted_as};

use super::{given_up, print_response, read_interchange, request_and_print};
use crate::cli::duties::{AddAttesterArgs, ReleaseArgs};
use crate::http::connect;
use crate::refusal::CliError;

pub(super) async fn add(arguments: &AddAttesterArgs) -> Result<ExitCode, CliError> {
    let AddAttesterArgs { attesters, keystore, after, drop_in, family, accept, admin } = arguments;
    let attesters = AddressList::join(attesters)?;
    let mut request = AddAttestersRequest {
        attesters: attesters.iter().copied().collect(),
        keystore: keystore.as_deref().map(read_keystore).transpose()?.unwrap_or_default(),
        drop_in: drop_in.then_some(DropInRequest { family: *family, ..DropInRequest::default() }),
        accept: accept.clone(),
        ..AddAttestersRequest::default()
    };
    if let Some(file) = after {
        add_stop_lines(&mut request, file)?;
    }
    let (&[attester], None) = (attesters.as_slice(), keystore) else {
        let response = connect(admin).await?.duties_with_progress(&DutiesRequest::AddAttesters(request)).await?;
        // Without an address, only a new attester shows that the keystore is the one that the operator means.
        if let (DutiesResponse::AttestersAdded(added), [], None) = (&response, attesters.as_slice(), after)
            && added.changed.is_empty()
        {
            let known = counted(added.unchanged.len() + added.released.len(), "attester");
            let message = format!(
                "nothing was added, because the cluster knows the keystore's {known} already. If you expect a new one, wait until its \
                 file has arrived, or name its address"
            );
            return Err(CliError::new(RefusalCode::Keystore, message));
        }
        return print_response(admin, &response);
    };
    let AddAttestersRequest { after, drop_in, accept, .. } = request;
    request_and_print(admin, DutiesRequest::AddAttester { attester, after: after.get(&attester).copied(), drop_in, accept }).await
}

pub(super) async fn release(ReleaseArgs { attesters, last_slot, admin }: &ReleaseArgs) -> Result<ExitCode, CliError> {
    let (attesters, last_slot) = (AddressList::join(attesters)?, last_slot.map(Slot::new));
    let client = connect(admin).await?;
    // The status is read first, because it leaves out a released attester's later duties. Its failure must not prevent a release.
    let next = client.status().await.ok().and_then(|status| status.next_duties).unwrap_or_default();
    let response = match attesters[..] {
        [attester] => client.duties_with_progress(&DutiesRequest::ReleaseAttester { attester, last_slot }).await?,
        _ => {
            client
                .duties_with_progress(&DutiesRequest::ReleaseAttesters {
                    attesters: attesters.iter().copied().collect(),
                    last_slot,
                })
                .await?
        }
    };
    for warning in given_up::warnings(&next, &response) {
        errln!("warning: {warning}");
    }
    print_response(admin, &response)
}

pub(super) fn added_text(AttestersChanged { changed, unchanged, released }: &AttestersChanged) -> String {
    let mut text = format!(
        "{} added, and {} bound already\n",
        counted(changed.len(), "attester"),
        counted_as(unchanged.len(), "was", "were")
    );
    if let Some(floor) = changed.iter().map(|attester| attester.slot).max() {
        text += &format!("all added attesters sign after slot {floor} of the cluster's first rollup\n");
    }
    if let Some(first) = released.first() {
        text += &format!("{} of the keystore will stay released, such as {first}\n", counted(released.len(), "attester"));
    }
    text
}

pub(super) fn released_text(AttestersChanged { changed, unchanged, .. }: &AttestersChanged) -> String {
    let all = || changed.iter().chain(unchanged);
    let mut text = format!(
        "{} released, and {} released already\n",
        counted(changed.len(), "attester"),
        counted_as(unchanged.len(), "was", "were")
    );
    if let Some(last_slot) = all().map(|attester| attester.slot).max() {
        text += &format!("this cluster never signs for them after slot {last_slot} of its first rollup\n");
    }
    if let Some(end) = all().filter_map(|attester| attester.over_at).max() {
        text += &format!(
            "their last slot is over on every rollup at {}: start no signer without this cluster's file before then\n",
            date(end)
        );
    }
    text + "hand their file over: ollin duties export --attester ADDRESS,... --out released.json\n"
}

fn read_keystore(path: &Path) -> Result<BTreeSet<Address>, CliError> {
    ollin_keystore::attester_addresses(path)
        .map_err(|error| CliError::new(RefusalCode::Keystore, format!("--keystore: {}", format_error_chain(&error))))
}

/// Copies the attesters' stop lines from an interchange file into `request`. Refuses a file in which one of them is not released.
///
/// The file must list every attester that the operator has named. It may lack some of a keystore's attesters, because only the
/// replica knows which of those are new.
fn add_stop_lines(request: &mut AddAttestersRequest, file: &Path) -> Result<(), CliError> {
    let (refused, name) = (|message: String| CliError::new(RefusalCode::File, message), file.display());
    let interchange = Interchange::parse(read_interchange(file)?.as_bytes());
    let interchange = interchange.map_err(|fault| refused(format!("{name}: {}", format_error_chain(&fault))))?;
    for attester in request.attesters.union(&request.keystore) {
        match interchange.attesters().get(attester) {
            Some(entry) if entry.released => request.after.extend([(*attester, entry.stop_line)]),
            Some(_) => {
                let message = format!("attester {attester} was not released by the cluster that wrote {name}: release it there");
                return Err(refused(message));
            }
            None if request.attesters.contains(attester) => {
                return Err(refused(format!("{name} does not list attester {attester}")));
            }
            None => {}
        }
    }
    if request.after.is_empty() {
        return Err(refused(format!("{name} lists no attester of the keystore: check --after and --keystore")));
    }
    if let Some(drop_in) = &mut request.drop_in {
        drop_in.after_of = Some((interchange.chain_id(), interchange.rollup()));
    }
    Ok(())
}
