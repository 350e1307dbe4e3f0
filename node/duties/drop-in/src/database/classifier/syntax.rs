//! Turns a statement's text into tokens and a syntax tree of bounded size.

use std::fmt::Display;

use sqlparser::ast;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, Tokenizer};

use super::StatementFault;
use crate::activity::excerpt;
use crate::database::MAX_FRAME_BYTES;

/// The maximum number of tokens in a statement. An official node's claim has about 200.
///
/// This limit also bounds the depth of the tree. The parser reads a chain such as `a + b + c` in a loop, so its own limit does not
/// apply, but each operator adds a level.
pub(super) const MAX_TOKENS: usize = 512;
/// The maximum depth of the parser's recursion. An official node's claim needs about half of it.
const MAX_NESTING: usize = 24;

/// The tokens of a statement, without white space, comments and trailing semicolons. Each name is spelled as PostgreSQL resolves
/// it: in lower case, unless quotes preserve another spelling.
pub(in crate::database) struct SqlTokens(Vec<Token>);

impl SqlTokens {
    pub(in crate::database) fn read(text: &str) -> Result<Self, StatementFault> {
        if text.len() > MAX_FRAME_BYTES {
            return Err(StatementFault::TooLarge { limit: MAX_FRAME_BYTES, unit: "bytes" });
        }
        let mut tokens = Tokenizer::new(&PostgreSqlDialect {}, text.trim_end()).tokenize().map_err(syntax_fault)?;
        tokens.retain(|token| !matches!(token, Token::Whitespace(_)));
        while tokens.pop_if(|token| *token == Token::SemiColon).is_some() {}
        if tokens.len() > MAX_TOKENS {
            return Err(StatementFault::TooLarge { limit: MAX_TOKENS, unit: "words and symbols" });
        }
        tokens.iter_mut().for_each(normalize_name);
        Ok(Self(tokens))
    }

    pub(in crate::database) fn starts_with_any(&self, words: &[&str]) -> bool {
        matches!(self.0.first(), Some(Token::Word(first)) if words.contains(&first.value.as_str()))
    }

    /// Checks whether `name` occurs at any depth of the statement, apart from its `RETURNING` clause.
    pub(super) fn has_name_before_returning(&self, name: &str) -> bool {
        let words = self.0.iter().filter_map(|token| if let Token::Word(word) = token { Some(word) } else { None });
        words.take_while(|word| word.keyword != Keyword::RETURNING).any(|word| word.value == name)
    }

    /// Returns the tokens as text, with single spaces and without the default schema `public`.
    pub(in crate::database) fn spelling(&self) -> String {
        let text: String = self.0.iter().flat_map(|token| [token.to_string(), " ".to_owned()]).collect();
        text.split_ascii_whitespace().collect::<Vec<_>>().join(" ").replace(" public . ", " ")
    }

    /// Returns the number of values that a client must bind, which is the highest `n` of any parameter `$n`.
    pub(super) fn parameter_count(&self) -> Result<usize, StatementFault> {
        self.0.iter().try_fold(0, |count, token| {
            let Token::Placeholder(name) = token else { return Ok(count) };
            let index = parameter_index(name).ok_or_else(|| StatementFault::unexpected(name, "a parameter from $1 to $255"))?;
            Ok(count.max(index + 1))
        })
    }

    /// Parses the tokens as exactly one statement.
    pub(super) fn parse(self) -> Result<ast::Statement, StatementFault> {
        let mut parser = Parser::new(&PostgreSqlDialect {}).with_recursion_limit(MAX_NESTING).with_tokens(self.0);
        let tree = parser.parse_statement().map_err(|error| match error {
            ParserError::RecursionLimitExceeded => StatementFault::TooLarge { limit: MAX_NESTING, unit: "levels of nesting" },
            ParserError::TokenizerError(message) | ParserError::ParserError(message) => syntax_fault(message),
        })?;
        let next = parser.next_token().token;
        if next == Token::EOF { Ok(tree) } else { Err(StatementFault::unexpected(next, "the end of a single statement")) }
    }
}

/// Returns the position of the parameter `$n` among the bound values, which is `n - 1`.
pub(super) fn parameter_index(name: &str) -> Option<usize> {
    name.strip_prefix('$')?.parse::<u8>().ok()?.checked_sub(1).map(usize::from)
}

fn normalize_name(token: &mut Token) {
    let Token::Word(word) = token else { return };
    let is_plain = word.value.starts_with(|first: char| !first.is_ascii_digit())
        && word.value.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    match word.quote_style {
        None => word.value.make_ascii_lowercase(),
        // The tokenizer has already decided that a quoted word is no keyword, so `"true"` remains the name of a column.
        Some('"') if is_plain => word.quote_style = None,
        Some(_) => {}
    }
}

fn syntax_fault(message: impl Display) -> StatementFault {
    StatementFault::Syntax(excerpt(&message.to_string()))
}
