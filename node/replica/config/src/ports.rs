//! Reads the settings of the database port and the signer port, which serve official nodes. The files that they name, and the
//! requirements for a non-loopback address, are checked later, when the ports are opened.

use ollin_drop_in::{PortsConfig, SpendingLimits, TransactionCap};

use crate::fault::ExpectedValue;
use crate::parse;
use crate::reader::SettingsReader;
use crate::section::{ClusterConfig, DEVELOPMENT_CHAIN_ID, RpcConfig};

const DATABASE: &str = "ports.database_port";
const SIGNER: &str = "ports.signer_port";
const LOGIN_KEYS: &str = "ports.login_keys_file";
const SECRETS: &str = "ports.secret_file";
const FILES: [&str; 3] = [SECRETS, "ports.certificate", "ports.key"];

/// Reads the settings of the database port and the signer port. Returns `None` if both ports are off.
pub(crate) fn read(
    reader: &mut SettingsReader<'_>,
    rpc: Option<&RpcConfig>,
    cluster: Option<&ClusterConfig>,
) -> Option<PortsConfig> {
    let listen = reader.required("ports.listen_address", parse::ip);
    let [database_port, signer_port] = [DATABASE, SIGNER].map(|key| reader.optional(key, parse::port));
    let [secret_file, certificate, key] = FILES.map(|key| reader.optional(key, parse::path));
    let schema_file = reader.optional("ports.schema_file", parse::path);
    let login_keys_file = reader.optional(LOGIN_KEYS, parse::path);
    let mut taken: Vec<_> =
        rpc.iter().flat_map(|rpc| [("rpc.port", rpc.public.port()), ("rpc.admin_port", rpc.admin.port())]).collect();
    for (setting, port) in [(DATABASE, database_port), (SIGNER, signer_port)] {
        let Some(port) = port else { continue };
        if cluster.is_some_and(|cluster| cluster.witness) {
            reader.refuse(setting, ExpectedValue::rule("no value on a witness (OLLIN_WITNESS), which serves no official node"));
        } else if let Some((other, _)) = taken.iter().find(|(_, taken)| *taken == port) {
            reader.refuse(setting, ExpectedValue::rule(format!("another port than {other}")));
        } else if setting == SIGNER && !reader.is_set("keystore.path") {
            reader.refuse(
                setting,
                ExpectedValue::rule("no value without keys").remedy("set KEY_STORE_DIRECTORY, or leave the keys on the nodes"),
            );
        }
        taken.push((setting, port));
    }
    database_port.or(signer_port)?;
    // Loopback is no protection, because every user of the host can connect to it.
    let chain_id: Option<u64> = reader.if_valid("l1.chain_id", parse::number(1, u64::MAX));
    if chain_id.is_some_and(|id| id != DEVELOPMENT_CHAIN_ID) && !reader.is_set(SECRETS) {
        let rule =
            ExpectedValue::rule("a secrets file, because without one anybody who reaches the ports can have duties signed");
        reader.refuse(SECRETS, rule.remedy("set OLLIN_PORTS_SECRET_FILE to a file with a line `NAME SECRET` for each node"));
    } else if login_keys_file.is_some() && !reader.is_set(SECRETS) {
        reader.refuse(
            LOGIN_KEYS,
            ExpectedValue::rule("this setting only together with a secrets file").remedy("set OLLIN_PORTS_SECRET_FILE"),
        );
    }
    Some(PortsConfig { listen: listen?, database_port, signer_port, secret_file, schema_file, login_keys_file, certificate, key })
}

/// Reads the caps on the L1 transactions that the signer port signs.
pub(crate) fn read_spending(reader: &mut SettingsReader<'_>) -> Option<SpendingLimits> {
    let keys = [
        "ports.max_transaction_fee_ether",
        "ports.max_daily_fees_ether",
        "ports.max_daily_fees_without_duty_ether",
        "ports.max_daily_funding_ether",
    ];
    let [transaction, fees, without_duty, funding] = keys.map(|key| reader.required(key, parse::ether_amount));
    let wei = transaction?;
    Some(SpendingLimits {
        transaction: if reader.is_set_by_operator(keys[0]) {
            TransactionCap::Hard { wei }
        } else {
            TransactionCap::Default { wei }
        },
        daily_fees_wei: fees?,
        daily_fees_without_duty_wei: without_duty?,
        daily_funding_wei: funding?,
    })
}
