//! Keeps the result of a periodic computation over all keys, so that an idle replica does not repeat it.

/// The latest result of a computation, with the inputs from which it was computed.
pub(crate) struct Memo<I, R>(Option<(I, R)>);

impl<I: PartialEq, R> Memo<I, R> {
    pub(crate) const fn new() -> Self {
        Self(None)
    }

    /// Returns the result for `inputs`, and calls `compute` only if they differ from those of the previous call.
    pub(crate) fn get(&mut self, inputs: I, compute: impl FnOnce(&I) -> R) -> &R {
        self.0.take_if(|(known, _)| *known != inputs);
        let (_, result) = self.0.get_or_insert_with(|| {
            let result = compute(&inputs);
            (inputs, result)
        });
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_computed_again_only_when_its_inputs_change() {
        let mut memo = Memo::new();
        let mut computations = 1..;
        assert_eq!(["a", "a", "b", "b", "a"].map(|inputs| *memo.get(inputs, |_| computations.next().unwrap())), [1, 1, 2, 2, 3]);
    }
}
