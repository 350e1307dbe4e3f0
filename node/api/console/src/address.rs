//! The type of every L1 address on a command line, and the lists in which operators paste them.

use std::str::FromStr;

use alloy_primitives::Address;

/// The characters besides white space that stand between pasted addresses. The last two are invisible.
const PUNCTUATION: &str = ",;[](){}\"'`\u{2018}\u{2019}\u{201c}\u{201d}\u{200b}\u{feff}";

/// An L1 address that an operator has typed. If it has mixed case, its checksum (EIP-55) is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressArgument(Address);

impl AddressArgument {
    /// Parses the address of an account that must have an owner, such as the recipient of a stake.
    ///
    /// # Errors
    /// [`AddressMistake`] unless the text holds exactly one valid address other than zero.
    pub fn non_zero(text: &str) -> Result<Self, AddressMistake> {
        let argument: Self = text.parse()?;
        if argument.0.is_zero() { Err(AddressMistake::Zero) } else { Ok(argument) }
    }

    /// Returns the address.
    pub const fn get(self) -> Address {
        self.0
    }

    fn from_entry(entry: &str) -> Result<Self, AddressMistake> {
        let address: Address = entry.parse().map_err(|_| AddressMistake::Form { characters: entry.chars().count() })?;
        let digits = entry.trim_start_matches("0x").trim_start_matches("0X");
        let has_mixed_case = digits != digits.to_lowercase() && digits != digits.to_uppercase();
        if has_mixed_case && !address.to_checksum(None).ends_with(digits) {
            return Err(AddressMistake::Checksum(entry.to_owned()));
        }
        Ok(Self(address))
    }
}

impl FromStr for AddressArgument {
    type Err = AddressMistake;

    fn from_str(text: &str) -> Result<Self, AddressMistake> {
        match text.parse::<AddressList>()?.0[..] {
            [] => Err(AddressMistake::Empty),
            [address] => Ok(address),
            ref several => Err(AddressMistake::Several(several.len())),
        }
    }
}

/// The addresses in one word of a command line, with any white space, commas, quotes and brackets between them.
///
/// A shell splits an unquoted list into several words, so a word may be a lone bracket or comma.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressList(Vec<AddressArgument>);

impl AddressList {
    /// Returns the addresses in all words of one argument. The result is empty only if the argument was not given.
    ///
    /// # Errors
    /// [`AddressMistake::Empty`] if the words hold no address. A command may do something quite different without the argument.
    pub fn join(words: &[Self]) -> Result<Vec<Address>, AddressMistake> {
        let addresses: Vec<_> = words.iter().flat_map(|word| &word.0).map(|address| address.get()).collect();
        if addresses.is_empty() && !words.is_empty() { Err(AddressMistake::Empty) } else { Ok(addresses) }
    }
}

impl FromStr for AddressList {
    type Err = AddressMistake;

    fn from_str(text: &str) -> Result<Self, AddressMistake> {
        let is_separator = |character: char| character.is_whitespace() || PUNCTUATION.contains(character);
        let entries: Vec<&str> = text.split(is_separator).filter(|entry| !entry.is_empty()).collect();
        if entries.is_empty() && text.trim().chars().count() != 1 {
            return Err(AddressMistake::Empty);
        }
        let locate = |position, mistake| match entries.len() {
            1 => mistake,
            _ => AddressMistake::InList { position, mistake: Box::new(mistake) },
        };
        let parse =
            |(position, entry): (usize, &&str)| AddressArgument::from_entry(entry).map_err(|mistake| locate(position, mistake));
        (1..).zip(&entries).map(parse).collect::<Result<_, _>>().map(Self)
    }
}

/// The reason why a text is refused as an address or as a list of addresses.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressMistake {
    /// An entry is no address. It is not repeated, because it may be a private key.
    #[error("expected an Ethereum address (0x and 40 hex digits), but found other text of length {characters}")]
    Form {
        /// The length of the entry.
        characters: usize,
    },
    /// An entry has mixed case that does not match its digits. The message omits the matching case, which would hide the slip.
    #[error("the checksum (EIP-55) of {0} is wrong, so a character is mistyped: copy the address again")]
    Checksum(String),
    /// The address is zero.
    #[error("the zero address is not allowed, as nobody has its key")]
    Zero,
    /// The text holds nothing but white space and punctuation.
    #[error("no address is given: expected 0x and 40 hex digits")]
    Empty,
    /// The argument takes one address, and was given this many.
    #[error("{0} addresses are given: name only one")]
    Several(usize),
    /// The list has several entries, and the one at `position` is invalid.
    #[error("entry {position} of the list: {mistake}")]
    InList {
        /// The entry's position, counted from 1.
        position: usize,
        /// The reason why the entry is refused.
        mistake: Box<Self>,
    },
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    const ONE: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
    const TWO: &str = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8";

    fn parse_words<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<Vec<Address>, AddressMistake> {
        AddressList::join(&words.into_iter().map(str::parse).collect::<Result<Vec<_>, _>>()?)
    }

    #[test]
    fn a_pasted_list_is_accepted_as_one_word_and_as_a_shell_splits_it() {
        let both: Vec<Address> = vec![ONE.parse().unwrap(), TWO.parse().unwrap()];
        for form in ["<,>", "<, >,", "< , >", "<\r\n>\r\n", "[\n  \"<\",\n  \">\"\n]", "('<';'>')", "\u{feff}“<”\u{a0}`>`"] {
            let text = form.replace('<', ONE).replace('>', TWO);
            assert_eq!(parse_words([text.as_str()]).unwrap(), both, "{form}");
            assert_eq!(parse_words(text.split_whitespace()).unwrap(), both, "{form}");
        }
    }

    #[test]
    fn an_address_in_one_case_needs_no_checksum() {
        for text in [ONE.to_lowercase(), format!("0x{}", ONE[2..].to_uppercase()), ONE[2..].to_owned(), format!("\"{ONE}\",\n")] {
            assert_eq!(text.parse::<AddressArgument>().unwrap().get().to_string(), ONE);
        }
    }

    #[test]
    fn a_mistake_is_refused_with_its_cause() {
        for (text, cause) in [
            (ONE.replace("266", "626"), "checksum"),
            (ONE[2..].replace("f39", "F39"), "checksum"),
            (format!("{ONE} {}", TWO.replace("C8", "c8")), "entry 2 of the list: the checksum"),
            (ONE[..41].to_owned(), "length 41"),
            (format!("{ONE}{TWO}"), "length 84"),
            (format!("{ONE},{TWO}"), "2 addresses"),
            (Address::ZERO.to_string(), "zero address"),
            ("[".to_owned(), "no address"),
        ] {
            let message = AddressArgument::non_zero(&text).unwrap_err().to_string();
            assert!(message.contains(cause), "{text}: {message}");
        }
        for words in [&[""][..], &["[]"], &["[", "]"], &[","], &[ONE, " "]] {
            assert_eq!(parse_words(words.iter().copied()), Err(AddressMistake::Empty), "{words:?}");
        }
    }

    #[test]
    fn a_fuzzed_list_yields_only_addresses_that_it_spells_out() {
        let seed = format!("[\"{ONE}\", {}]", TWO.to_lowercase()).into_bytes();
        Fuzz::new("address-list").seeds([seed]).dictionary(&["0x", ",", "“"]).max_input_bytes(256).run(|bytes| {
            let text = String::from_utf8_lossy(bytes);
            for address in parse_words([&*text]).unwrap_or_default() {
                let digits = &address.to_string()[2..];
                assert!([digits.to_owned(), digits.to_lowercase(), digits.to_uppercase()].iter().any(|form| text.contains(form)));
            }
        });
    }
}
