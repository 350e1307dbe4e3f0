//! A model of safety rule R34. It invents claims, works out without any parser what PostgreSQL would let their senders sign, and
//! requires that Ollin either refuses a claim or binds exactly those duties.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::classify;
use crate::database::column::DutyColumn;

const KEY: [&str; 5] = ["rollup_address", "validator_address", "slot", "duty_type", "block_index_within_checkpoint"];
const OTHERS: [&str; 4] = ["message_hash", "node_id", "lock_token", "checkpoint_number"];

/// A value, or the index of a parameter, for each column.
type Row = BTreeMap<&'static str, usize>;

/// A claim that some release of the official node might send.
struct ModelClaim {
    /// The index of each column's parameter, for each inserted row.
    rows: Vec<Row>,
    conflict_key: Vec<&'static str>,
    overwrites: bool,
    calls_existing_row_new: bool,
}

impl ModelClaim {
    fn random(random: &mut StdRng) -> Self {
        let mut columns = [&KEY[..], &OTHERS].concat();
        columns.shuffle(random);
        let row = |number: usize| columns.iter().copied().zip(number * columns.len()..).collect();
        let rows = (0..=usize::from(random.random_ratio(1, 8))).map(row).collect();
        columns.retain(|column| KEY.contains(column) != random.random_ratio(1, 50));
        Self {
            rows,
            conflict_key: columns,
            overwrites: random.random_ratio(1, 8),
            calls_existing_row_new: random.random_ratio(1, 8),
        }
    }

    fn is_like_todays(&self) -> bool {
        let has_same_key = BTreeSet::from_iter(&self.conflict_key) == BTreeSet::from_iter(&KEY);
        self.rows.len() == 1 && has_same_key && !self.overwrites && !self.calls_existing_row_new
    }

    /// Executes the claim as PostgreSQL would, and returns the rows that the node then signs.
    fn execute(&self, table: &mut Vec<Row>, values: &[usize]) -> Vec<Row> {
        let mut signed = Vec::new();
        for parameters in &self.rows {
            let row: Row = parameters.iter().map(|(column, index)| (*column, values[*index])).collect();
            let conflicts = table.iter().any(|old| self.conflict_key.iter().all(|column| old[column] == row[column]));
            table.extend((!conflicts).then(|| row.clone()));
            signed.extend((!conflicts || self.overwrites || self.calls_existing_row_new).then_some(row));
        }
        signed
    }

    /// Writes the claim as SQL, with everything in a random order that has no fixed one.
    fn text(&self, random: &mut StdRng) -> String {
        let mut columns = [&KEY[..], &OTHERS, &["status"]].concat();
        columns.shuffle(random);
        let value = |row: &Row, column: &str| row.get(column).map_or("'signing'".to_owned(), |index| format!("${}", index + 1));
        let row = |row| format!("( {} )", columns.iter().map(|column| value(row, column)).collect::<Vec<_>>().join(" , "));
        let (names, rows) = (columns.join(" , "), self.rows.iter().map(row).collect::<Vec<_>>().join(" , "));
        columns.extend(["is_new", "expires_at"]);
        columns.shuffle(random);
        let result =
            |is_new: bool| columns.join(" , ").replace("is_new", &format!("{} AS is_new", is_new.to_string().to_uppercase()));
        let (new, existing) = (result(true), result(self.calls_existing_row_new).replace("lock_token", "'' AS lock_token"));
        let mut terms = vec!["NOT EXISTS ( SELECT 1 FROM won )".to_owned()];
        for (column, value) in KEY.map(|column| (column, value(&self.rows[0], column))) {
            let spellings = [format!("{column} = {value}"), format!("( {value} = validator_duties . {column} )")];
            terms.extend(spellings.choose(random).cloned());
        }
        terms.shuffle(random);
        let mut sides = [
            format!("SELECT {} FROM won", if random.random() { "*".to_owned() } else { columns.join(" , ") }),
            format!("SELECT {existing} FROM validator_duties WHERE {}", terms.join(" AND ")),
        ];
        sides.shuffle(random);
        let (key, sides) = (self.conflict_key.join(" , "), sides.join(" UNION ALL "));
        let action = if self.overwrites { "UPDATE SET message_hash = excluded . message_hash" } else { "NOTHING" };
        let insert = format!("INSERT INTO public . validator_duties ( {names} ) VALUES {rows} ON CONFLICT ( {key} ) DO {action}");
        respelled(&format!("WITH won AS ( {insert} RETURNING {new} ) {sides}"), random)
    }
}

/// Varies the case, quoting and spacing of a statement whose keywords are in upper case and whose names are in lower case.
fn respelled(text: &str, random: &mut StdRng) -> String {
    let respell = |word: &str| {
        let word = match (word.starts_with(char::is_lowercase), random.random_range(0..3)) {
            (true, 0) => format!("\"{word}\""),
            (true, 1) => word.to_uppercase(),
            (false, 0) => word.to_lowercase(),
            _ => word.to_owned(),
        };
        word + *[" ", "\r\n\t", " /* ; OR */ ", " -- it's $99\n"].choose(random).unwrap()
    };
    text.split(' ').map(respell).collect()
}

#[test]
fn an_accepted_claim_binds_exactly_the_duties_that_postgresql_would_let_its_sender_sign() {
    let mut accepted = 0;
    for seed in 0..200 {
        let random = &mut StdRng::seed_from_u64(seed);
        let claim = ModelClaim::random(random);
        let meaning = classify(&claim.text(random));
        let Ok(statement) = meaning else {
            assert!(!claim.is_like_todays(), "seed {seed}: another spelling is refused: {meaning:?}");
            continue;
        };
        accepted += 1;
        let (mut table, mut bound) = (Vec::new(), BTreeSet::new());
        for _ in 0..40 {
            let values: Vec<usize> = (0..statement.parameters().count()).map(|_| random.random_range(0..2)).collect();
            let read = |column| values[statement.parameters().index_of(DutyColumn::named(column).unwrap()).unwrap()];
            let row: Row = KEY.into_iter().chain(OTHERS).map(|column| (column, read(column))).collect();
            let granted = Vec::from_iter(bound.insert(KEY.map(read)).then_some(row));
            assert_eq!(claim.execute(&mut table, &values), granted, "seed {seed}: the node signs other duties than Ollin binds");
        }
    }
    assert!((80..150).contains(&accepted), "{accepted} claims were accepted");
}
