//! Fuzz tests for the database port's frames, logins, statements and parameters.

use std::sync::LazyLock;

use alloy_primitives::{Address, B256};
use bytes::{Bytes, BytesMut};
use ollin_fuzz::Fuzz;
use ollin_protocol::official::Family;
use pgwire::messages::extendedquery::{Bind, Close, Describe, Execute, Parse, Sync};
use pgwire::messages::simplequery::Query;
use pgwire::messages::startup::{PasswordMessageFamily, SASLInitialResponse, SASLResponse, Startup};
use pgwire::messages::{PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend};
use tokio::runtime::{Builder, Runtime};

use super::cache::StatementCache;
use super::classifier::{classify, samples};
use super::harmless::{HarmlessStatement, LoginNames, looks_like_node_statement};
use super::parameters::ParameterReader;
use super::session::{Session, SessionAction, StatementResult};
use super::statement::Statement;
use super::wire::{ConnectionPhase, decode};
use super::{login, row};
use crate::claim_service::InsertOutcome;
use crate::client_kind::ClientKind;
use crate::secrets::Login;

/// The extra memory, in bytes, that the fuzz tests allow for decoding one input. The `pgwire` crate briefly allocates 32 bytes
/// for each parameter that a `Bind` message announces, up to 65,535 of them.
pub(crate) const BIND_ALLOCATION_BYTES: usize = 3 << 20;

fn encoded(messages: impl IntoIterator<Item = Frontend>) -> Vec<u8> {
    let mut bytes = BytesMut::new();
    messages.into_iter().for_each(|message| message.encode(&mut bytes).unwrap());
    bytes.into()
}

/// Returns, for each SQL statement that an official node uses, the encoded PostgreSQL messages that send it.
pub(crate) fn statement_frames() -> impl Iterator<Item = Vec<u8>> {
    samples::all().map(|text| {
        let count = classify(&text).unwrap().parameters().count();
        encoded([
            Frontend::Parse(Parse::new(None, text, vec![])),
            Frontend::Bind(Bind::new(None, None, vec![0], vec![Some("1".into()); count], vec![])),
            Frontend::Describe(Describe::new(b'P', None)),
            Frontend::Execute(Execute::new(None, 0)),
            Frontend::Close(Close::new(b'S', None)),
            Frontend::Sync(Sync::new()),
            Frontend::Query(Query::new("SELECT 1;".to_owned())),
        ])
    })
}

/// Returns the bytes that a replica would send in response to `frames`, with one dummy row for each statement.
pub(crate) fn answers_of_a_replica(frames: &[u8]) -> BytesMut {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Builder::new_current_thread().build().unwrap());
    static STATEMENTS: LazyLock<StatementCache> = LazyLock::new(StatementCache::new);
    let (mut inbox, mut answers) = (BytesMut::from(frames), BytesMut::new());
    let mut session = Session::new(&STATEMENTS, ClientKind::Direct, LoginNames::default());
    while let Ok(Some(message)) = decode(&mut inbox, ConnectionPhase::Statements) {
        let (is_sync, mut out) = (matches!(message, Frontend::Sync(_)), Vec::new());
        match RUNTIME.block_on(session.step(message, Ok(Family::V5), &mut out)) {
            Ok(SessionAction::Read | SessionAction::End) => {}
            Ok(SessionAction::Execute(_)) => session.conclude(Ok(StatementResult::Rows(vec![vec![None]])), &mut out),
            Err(error) => session.conclude(Err(error), &mut out),
        }
        assert!(!is_sync || matches!(out[..], [Backend::ReadyForQuery(_)]));
        out.iter().for_each(|answer| answer.encode(&mut answers).unwrap());
    }
    answers
}

#[test]
fn fuzzed_postgres_frames_get_encodable_responses_and_every_sync_gets_ready_for_query() {
    Fuzz::new("database-frames")
        .seeds(statement_frames())
        .base_memory_bytes(BIND_ALLOCATION_BYTES)
        .run(|bytes| drop(answers_of_a_replica(bytes)));
}

#[test]
fn a_fuzzed_scram_login_never_succeeds_without_the_secret() {
    let first = SASLInitialResponse::new("SCRAM-SHA-256".to_owned(), Some("n,,n=*,r=abcd".into()));
    let last = SASLResponse::new("c=biws,r=NONCE,p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=".into());
    let passwords = [PasswordMessageFamily::SASLInitialResponse(first), PasswordMessageFamily::SASLResponse(last)];
    let mut startup = Startup::new();
    startup.parameters.insert("user".to_owned(), "a".to_owned());
    let seed = encoded([Frontend::Startup(startup)].into_iter().chain(passwords.map(Frontend::PasswordMessageFamily)));
    let (login, cancel) = (Login::decoy(), vec![0, 0, 0, 16, 4, 210, 22, 46, 0, 0, 0, 1, 0, 0, 0, 2]);
    let is_let_in = |bytes: &[u8]| {
        let mut inbox = BytesMut::from(bytes);
        decode(&mut inbox, ConnectionPhase::Startup).ok()??;
        let mut password = || {
            if let Ok(Some(Frontend::PasswordMessageFamily(one))) = decode(&mut inbox, ConnectionPhase::Password) {
                Some(one)
            } else {
                None
            }
        };
        let (challenge, waiting) = login::challenge(password()?, &login)?;
        let last = String::from_utf8_lossy(&password()?.into_sasl_response().ok()?.data).replacen(
            "r=NONCE",
            challenge.split(',').next()?,
            1,
        );
        Some(waiting.on_client_final_message(last.as_bytes()).is_ok())
    };
    assert_eq!(is_let_in(&seed), Some(false));
    Fuzz::new("database-login")
        .seeds([seed, cancel])
        .base_memory_bytes(BIND_ALLOCATION_BYTES)
        .run(|bytes| assert_ne!(is_let_in(bytes), Some(true)));
}

#[test]
fn fuzzed_harmless_statements_return_bounded_columns_and_complete_rows() {
    let seeds = ["/* a */ SELECT 1 AS b, now(); -- c", "SHOW TimeZone", "SET a = 1"].map(|text| text.as_bytes().to_vec());
    Fuzz::new("database-harmless").seeds(seeds).dictionary(&["--", "/*", "*/", ",", " as ", "true", "é"]).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Some(harmless) = HarmlessStatement::of(&text, &LoginNames::default()) else {
            looks_like_node_statement(&text);
            return;
        };
        let (columns, rows) = (harmless.columns(), harmless.rows(""));
        assert!(columns.len() <= 16 && rows.iter().all(|row| row.len() == columns.len()));
        assert!(columns.iter().all(|(name, _)| name.len() < 64 && !name.contains('\0')));
    });
}

#[test]
fn the_row_returned_by_an_insert_has_the_requested_rollup_duty_and_token() {
    let (address, hash) = (Address::repeat_byte(0xab), B256::repeat_byte(1));
    let seeds = ["0|BLOCK_PROPOSAL", "-1|ATTESTATION"]
        .map(|kind| format!("{address}|{address}|7|8|{kind}|{hash}|node|token").into_bytes());
    let Ok(Statement::Insert { parameters, returned }) = classify(&samples::claim(1)) else { panic!("not a claim") };
    let give_back = classify(samples::GIVE_BACK).unwrap();
    Fuzz::new("database-parameters").seeds(seeds).dictionary(&["|", "-", "9223372036854775808", "SLASHING_VOTE"]).run(|bytes| {
        let values: Vec<_> = bytes.split(|byte| *byte == b'|').take(9).map(|value| Some(Bytes::copy_from_slice(value))).collect();
        let Ok(asked) = ParameterReader::new(&parameters, &values).insert() else { return };
        let row = row::inserted(&returned, &asked, &InsertOutcome::Granted, 0);
        let values = [0, 1, 2, 5, 4, 10].map(|column| row[column].clone().map(Bytes::from));
        let held = ParameterReader::new(give_back.parameters(), &values).held().unwrap();
        assert_eq!((held.rollup, held.duty, held.token), (asked.rollup, asked.insert.duty, asked.insert.token));
    });
}
