//! The flags that name a token in a hardware module. Their variables are those of the replica's settings.

use std::collections::BTreeSet;

use alloy::primitives::Address;
use ollin_console::path::PathArgument;
use ollin_keystore::{HardwareModule, ModuleSettings};

use crate::error::KeysError;

#[derive(Debug, clap::Args)]
pub(crate) struct TokenArgs {
    /// PKCS#11 library of the hardware module that holds the keys of the accounts that are given only as addresses
    #[arg(long, env = "OLLIN_PKCS11_MODULE", hide_env_values = true, value_name = "FILE", value_parser = PathArgument::input())]
    #[arg(requires_all = ["pkcs11_token", "pkcs11_pin_file"])]
    pkcs11_module: Option<PathArgument>,
    /// Label of the module's token
    #[arg(long, env = "OLLIN_PKCS11_TOKEN", hide_env_values = true, value_name = "LABEL", requires = "pkcs11_module")]
    pkcs11_token: Option<String>,
    /// File with the user's PIN for that token
    #[arg(long, env = "OLLIN_PKCS11_PIN_FILE", hide_env_values = true, value_name = "FILE", value_parser = PathArgument::input())]
    #[arg(requires = "pkcs11_module")]
    pkcs11_pin_file: Option<PathArgument>,
}

impl TokenArgs {
    pub(crate) fn settings(&self) -> Option<ModuleSettings> {
        let (library, pin_file) = (self.pkcs11_module.clone()?.into(), self.pkcs11_pin_file.clone()?.into());
        Some(ModuleSettings { library, token_label: self.pkcs11_token.clone()?, pin_file })
    }
}

/// Logs in to the token, and returns the addresses of its keys.
pub(crate) fn addresses(settings: ModuleSettings) -> Result<BTreeSet<Address>, KeysError> {
    let module = HardwareModule::start(settings, None).map_err(KeysError::ModuleThread)?;
    Ok(module.client().wait_for_addresses()?)
}
