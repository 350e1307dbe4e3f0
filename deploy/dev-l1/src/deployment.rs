//! Deploys the real Aztec contracts by running the official deploy script.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use alloy::primitives::{Address, B256, Bytes, U256, address};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::process::Command;
use url::Url;

use crate::account::DevAccount;
use crate::anvil::{Anvil, AnvilStartTime};
use crate::clock::{poll_until, unix_now_s};
use crate::error::{DevL1Error, tail};
use crate::packages::Packages;
use crate::parameters::DeployParameters;
use crate::rpc::ClientRpc;

const FORGE_TIMEOUT: Duration = Duration::from_secs(300);
const MULTICALL_TIMEOUT: Duration = Duration::from_secs(20);
const RESULT_PREFIX: &str = "JSON DEPLOY RESULT:";

/// The sender of the pre-signed transaction that creates Multicall3. It must be funded first to pay for the gas.
pub(crate) const MULTICALL_DEPLOYER: Address = address!("05f32b3cc3888453ff71b01135b34ff8e41263f2");
/// The address of Multicall3, which is the same on every chain.
const MULTICALL: Address = address!("cA11bde05977b3631167028862bE2a173976CA11");
/// The chain-independent transaction that creates Multicall3 (repository mds1/multicall3, MIT licence, README "New Deployments").
const MULTICALL_TRANSACTION: &str = include_str!("../fixtures/multicall3.hex");

/// A stub Solidity compiler that only prints a version. forge queries the compiler's version even when there is nothing to
/// compile. Any other invocation fails with an error.
const STUB_SOLC: &str = "#!/bin/sh\n\
    [ \"$1\" = --version ] || { echo 'this stub compiles nothing' >&2; exit 1; }\n\
    echo 'solc, the solidity compiler commandline interface'\n\
    echo 'Version: 0.8.30+commit.73712a01.Linux.g++'\n";

/// The contract addresses and the rollup version that the deploy script prints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Deployment {
    pub(crate) registry_address: Address,
    pub(crate) rollup_address: Address,
    pub(crate) inbox_address: Address,
    pub(crate) rollup_version: u64,
}

/// A deployment together with its chain state, as returned by `anvil_dumpState`.
#[derive(Clone, Debug)]
pub(crate) struct DeployedState {
    pub(crate) deployment: Deployment,
    pub(crate) state: String,
}

/// Deploys the contracts on a temporary anvil, `backdate_s` seconds in the past, which takes about ten seconds. The `scratch`
/// directory must be on a file system that allows executing files.
pub(crate) async fn deploy(
    packages: &Packages,
    parameters: &DeployParameters,
    backdate_s: u64,
    scratch: &Path,
) -> Result<DeployedState, DevL1Error> {
    let project = Project::copy(packages, scratch).await?;
    tracing::info!("deploying the L1 contracts (about 10 s)");
    let start = AnvilStartTime::At(unix_now_s().saturating_sub(backdate_s));
    let anvil = Anvil::start(&packages.anvil(), (Ipv4Addr::LOCALHOST, 0).into(), start).await?;
    anvil.rpc().request::<_, ()>("anvil_setBalance", (MULTICALL_DEPLOYER, U256::from(10).pow(U256::from(17)))).await?;
    create_multicall(anvil.rpc()).await?;
    let deployment = project.run_script("DeployAztecL1Contracts", parameters, anvil.url(), Sending::OneByOne).await?;
    let state = anvil.rpc().request("anvil_dumpState", ()).await?;
    anvil.stop().await;
    Ok(DeployedState { deployment, state })
}

/// Deploys Multicall3, through which publishers send their transactions. [`MULTICALL_DEPLOYER`] must have 0.1 ETH.
pub(crate) async fn create_multicall(rpc: &ClientRpc) -> Result<(), DevL1Error> {
    let transaction: Bytes = MULTICALL_TRANSACTION.trim().parse().map_err(|_| DevL1Error::Constant { what: "Multicall3" })?;
    rpc.request::<_, B256>("eth_sendRawTransaction", (transaction,)).await?;
    poll_until(MULTICALL_TIMEOUT, "the creation of Multicall3", || async { Ok(has_multicall(rpc).await?.then_some(())) }).await
}

pub(crate) async fn has_multicall(rpc: &ClientRpc) -> Result<bool, DevL1Error> {
    rpc.request::<_, Bytes>("eth_getCode", (MULTICALL, "latest")).await.map(|code| !code.is_empty())
}

/// The way in which forge sends a script's transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sending {
    /// Each transaction waits for the receipt of the one before. An anvil that mines on arrival needs this, because it drops or
    /// leaves unmined some of the transactions that arrive together, and forge then waits forever.
    OneByOne,
    /// All transactions are sent at once, which is quicker on an anvil that mines at intervals.
    Together,
}

/// A temporary copy of the Foundry project with Aztec's L1 contracts. The deploy script runs in a copy because forge writes into
/// the project.
pub(crate) struct Project {
    forge: PathBuf,
    directory: TempDir,
}

impl Project {
    pub(crate) async fn copy(packages: &Packages, scratch: &Path) -> Result<Self, DevL1Error> {
        let file_error = |action| move |source| DevL1Error::File { action, path: scratch.to_owned(), source };
        std::fs::create_dir_all(scratch).map_err(file_error("create"))?;
        let directory = TempDir::with_prefix_in("deploy-", scratch).map_err(file_error("create a directory in"))?;
        // The copy preserves file timestamps, because forge would otherwise try to recompile.
        let copied = Command::new("cp")
            .args(["-a", "--reflink=auto"])
            .arg(packages.contracts())
            .arg(directory.path().join("l1-contracts"))
            .stdin(Stdio::null())
            .output()
            .await
            .map_err(|source| DevL1Error::Spawn { program: "cp".to_owned(), source })?;
        if !copied.status.success() {
            let reason = std::io::Error::other(String::from_utf8_lossy(&copied.stderr).trim().to_owned());
            return Err(DevL1Error::File { action: "copy", path: packages.contracts(), source: reason });
        }
        let project = Self { forge: packages.forge(), directory };
        project.write_stub_solc().map_err(file_error("write into"))?;
        Ok(project)
    }

    fn write_stub_solc(&self) -> std::io::Result<()> {
        use std::os::unix::fs::PermissionsExt;
        let path = self.directory.path().join("solc");
        std::fs::write(&path, STUB_SOLC)?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755))
    }

    /// Runs one of the official deploy scripts, and returns the result that it prints.
    pub(crate) async fn run_script<T: DeserializeOwned>(
        &self,
        script: &str,
        parameters: &DeployParameters,
        rpc_url: &Url,
        sending: Sending,
    ) -> Result<T, DevL1Error> {
        let project = self.directory.path().join("l1-contracts");
        let run = Command::new(&self.forge)
            .args(["script", &format!("script/deploy/{script}.s.sol"), "--sig", "run()", "--broadcast"])
            .args(["--private-key", &DevAccount::at(DevAccount::DEPLOYER)?.private_key.to_string()])
            .args(["--rpc-url", rpc_url.as_str()])
            .args((sending == Sending::OneByOne).then_some("--slow"))
            .current_dir(&project)
            .envs(&parameters.variables)
            .env("FOUNDRY_SOLC", self.directory.path().join("solc"))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .output();
        match tokio::time::timeout(FORGE_TIMEOUT, run).await {
            Err(_) => Err(DevL1Error::Forge { detail: format!("no result within {} s", FORGE_TIMEOUT.as_secs()) }),
            Ok(Err(source)) => Err(DevL1Error::Spawn { program: self.forge.display().to_string(), source }),
            Ok(Ok(output)) => read_result(&output).map_err(|detail| DevL1Error::Forge { detail }),
        }
    }
}

/// Parses the deployment from the result line in the script's output, or describes the script's failure.
fn read_result<T: DeserializeOwned>(output: &Output) -> Result<T, String> {
    let stdout = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        // The trace of a call that has reverted is on standard output.
        let (error, trace) = (tail(&String::from_utf8_lossy(&output.stderr), 12), tail(&stdout, 12));
        return Err(format!("forge ended ({}): {error}\n{trace}", output.status));
    }
    let line = stdout.lines().find_map(|line| line.trim().strip_prefix(RESULT_PREFIX));
    let json = line.ok_or_else(|| format!("forge printed no '{RESULT_PREFIX}' line: {}", tail(&stdout, 5)))?;
    serde_json::from_str(json.trim()).map_err(|error| format!("cannot parse forge's result: {error}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;

    fn output(code: i32, stdout: &str, stderr: &str) -> Output {
        Output { status: ExitStatus::from_raw(code << 8), stdout: stdout.into(), stderr: stderr.into() }
    }

    #[test]
    fn the_deployment_result_is_parsed_from_surrounding_forge_output() {
        let stdout = r#"== Logs ==
              JSON DEPLOY RESULT: {"registryAddress":"0x610178dA211FEF7D417bC0e6FeD39F05609AD788","rollupAddress":"0x4ed7c70F96B99c776995fB64377f0d4aB3B0e1C1","inboxAddress":"0xe61FDeDBcb68e8966c869E51eAb9020cFAAdf066","rollupVersion":4210401087,"coinIssuerAddress":"0x2279B7A0a67DB372996a5FaB50D91eAA73d2eBe6"}
            done"#;
        let deployment = read_result::<Deployment>(&output(0, stdout, "")).unwrap();
        assert_eq!(deployment.rollup_version, 4_210_401_087);
        assert_eq!(deployment.registry_address, address!("610178dA211FEF7D417bC0e6FeD39F05609AD788"));
    }

    #[test]
    fn a_failed_deployment_reports_the_exit_status_the_error_and_the_trace_of_forge() {
        let reason = read_result::<Deployment>(&output(1, "[Revert] NotOwner()\n", "noise\nError: out of gas\n")).unwrap_err();
        assert!(["out of gas", "exit status: 1", "NotOwner()"].iter().all(|part| reason.contains(part)), "{reason}");
        assert!(read_result::<Deployment>(&output(0, "nothing\n", "")).is_err());
        assert!(read_result::<Deployment>(&output(0, "JSON DEPLOY RESULT: {}", "")).is_err());
    }
}
