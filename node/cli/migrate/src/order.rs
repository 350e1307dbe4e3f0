//! The order of the steps of the move and of the way back.
//!
//! Each step needs a value that only the step before it returns. The functions here know those values only by their names, so they
//! can neither make one up nor skip a step. The tests run them on a model of the hosts.

#[cfg(test)]
mod tests;

use ollin_client::CliError;
use ollin_hosts::stage::{BackStage, ForwardStage, MoveStage};

const UNFINISHED: &str = "The way back has begun, and a node cannot sign until it has its files: correct that, and run this command \
                          again. `ollin cluster apply` can still repair the replicas' settings, and docs/go-back.md has the steps by hand";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunMode {
    /// The run stops after the checks.
    DryRun,
    Real,
}

/// The point at which a run of `cluster migrate` has ended without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MoveOutcome {
    Checked,
    /// The operator must stop the nodes, and give their word.
    AwaitsStop,
    Delivered,
}

/// The steps of `cluster migrate`.
///
/// Locking needs the result of the checks:
///
/// ```
/// # use ollin_migrate::MoveSteps;
/// async fn lock<S: MoveSteps>(steps: &mut S, confirmed: S::Confirmed) { steps.close(confirmed).await.ok(); }
/// ```
/// ```compile_fail,E0308
/// # use ollin_migrate::MoveSteps;
/// async fn lock_unchecked<S: MoveSteps>(steps: &mut S) { steps.close(()).await.ok(); }
/// ```
/// ```compile_fail,E0308
/// # use ollin_migrate::MoveSteps;
/// async fn create_unlocked<S: MoveSteps>(steps: &mut S, checked: S::Checked) { steps.create(checked).await.ok(); }
/// ```
#[allow(async_fn_in_trait, reason = "no step is sent to another thread")]
pub trait MoveSteps {
    /// The proof that all checks have passed.
    type Checked;
    /// The proof that the operator agrees.
    type Agreed;
    /// The proof that all checks have passed again after the operator's answer, and that the rules are raised.
    type Confirmed;
    /// The proof that no node can sign in its old way.
    type Closed;

    /// The end of each error after which nothing signs.
    const ADVICE_WHILE_CLOSED: &'static str;

    /// Checks everything that the later steps need, and changes nothing. It runs before and after the question.
    async fn check(&mut self) -> Result<Self::Checked, CliError>;
    /// Gets the operator's word. Returns `None` if the operator must act first.
    async fn ask(&mut self, checked: Self::Checked) -> Result<Option<Self::Agreed>, CliError>;
    /// Raises the rules, which needs all replicas, and so cannot wait until nothing signs.
    async fn confirm(&mut self, agreed: Self::Agreed, checked: Self::Checked) -> Result<Self::Confirmed, CliError>;
    /// Locks the table, or gives the stopped nodes their files. This is the first step that stops the signing.
    async fn close(&mut self, confirmed: Self::Confirmed) -> Result<Self::Closed, CliError>;
    /// Checks that no node bypasses what an earlier run has closed. It checks nothing else, because nothing signs meanwhile.
    async fn check_still_closed(&mut self) -> Result<Self::Closed, CliError>;
    /// Gives the cluster what it must know before the creation.
    async fn hand_over(&mut self, closed: Self::Closed) -> Result<Self::Closed, CliError>;
    async fn create(&mut self, closed: Self::Closed) -> Result<(), CliError>;
    /// Gives the nodes of the created cluster their files.
    async fn deliver(&mut self) -> Result<(), CliError>;
}

/// The steps of `cluster migrate-back`.
///
/// The release needs the result of the checks, and the delivery needs the limit:
///
/// ```
/// # use ollin_migrate::WayBackSteps;
/// async fn deliver<S: WayBackSteps>(steps: &mut S, cleared: S::Cleared) { steps.deliver(cleared).await.ok(); }
/// ```
/// ```compile_fail,E0308
/// # use ollin_migrate::WayBackSteps;
/// async fn release_unchecked<S: WayBackSteps>(steps: &mut S) { steps.end_signing(()).await.ok(); }
/// ```
/// ```compile_fail,E0308
/// # use ollin_migrate::WayBackSteps;
/// async fn deliver_before_the_limit<S: WayBackSteps>(steps: &mut S, ended: S::Ended) { steps.deliver(ended).await.ok(); }
/// ```
#[allow(async_fn_in_trait, reason = "no step is sent to another thread")]
pub trait WayBackSteps {
    /// The proof that all checks have passed.
    type Checked;
    /// The proof that the cluster signs nothing after known slots.
    type Ended;
    /// The proof that a node with the keys can sign none of those slots.
    type Cleared;

    /// Checks everything that the remaining steps need, and changes nothing.
    async fn check(&mut self) -> Result<Self::Checked, CliError>;
    /// Gets the operator's word, and repeats the checks that may have become outdated meanwhile.
    async fn confirm(&mut self, checked: Self::Checked) -> Result<Self::Checked, CliError>;
    /// Writes the decision into the folder and to the hosts that lack it.
    async fn record(&mut self, checked: Self::Checked) -> Result<Self::Checked, CliError>;
    /// Releases the keys, or retires the replicas of a cluster that was never created. If an earlier run has done so, it still reads
    /// the last slots from a cluster that answers, because the recorded ones may be those of a forgotten release.
    async fn end_signing(&mut self, checked: Self::Checked) -> Result<Self::Ended, CliError>;
    /// Unlocks the table for the later slots, or waits until the last slot has passed.
    async fn clear(&mut self, ended: Self::Ended) -> Result<Self::Cleared, CliError>;
    async fn deliver(&mut self, cleared: Self::Cleared) -> Result<(), CliError>;
}

/// Takes the steps of the move that remain at `stage`.
pub(crate) async fn move_nodes<S: MoveSteps>(steps: &mut S, stage: ForwardStage, mode: RunMode) -> Result<MoveOutcome, CliError> {
    let while_closed = |error: CliError| error.after_change(S::ADVICE_WHILE_CLOSED);
    let closed = match stage {
        ForwardStage::NotBegun => {
            let checked = steps.check().await?;
            if mode == RunMode::DryRun {
                return Ok(MoveOutcome::Checked);
            }
            let Some(agreed) = steps.ask(checked).await? else { return Ok(MoveOutcome::AwaitsStop) };
            // The question may have been open for long.
            let checked = steps.check().await?;
            let confirmed = steps.confirm(agreed, checked).await?;
            Some(steps.close(confirmed).await?)
        }
        ForwardStage::Closed | ForwardStage::Imported => Some(steps.check_still_closed().await.map_err(while_closed)?),
        ForwardStage::Created => None,
    };
    if mode == RunMode::DryRun {
        return Ok(MoveOutcome::Checked);
    }
    if let Some(mut closed) = closed {
        if stage != ForwardStage::Imported {
            closed = steps.hand_over(closed).await.map_err(while_closed)?;
        }
        steps.create(closed).await.map_err(while_closed)?;
    }
    steps.deliver().await.map_err(|error| error.after_change("Then run `ollin cluster apply`"))?;
    Ok(MoveOutcome::Delivered)
}

/// The work of `cluster migrate-back` that remains before the cluster can be retired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackWork {
    /// The nodes need their files, so [`go_back`] runs from this step on.
    From(BackStep),
    /// The nodes have gone back by hand, so neither they nor their table may change.
    ReleaseOnly,
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackStep {
    Question,
    Release,
    Limit,
}

impl BackWork {
    pub(crate) const fn at(stage: MoveStage) -> Self {
        match stage.back() {
            None if matches!(stage, MoveStage::LeftByHand) => Self::ReleaseOnly,
            None | Some(BackStage::Intended) => Self::From(BackStep::Question),
            Some(BackStage::Recorded) => Self::From(BackStep::Release),
            Some(BackStage::Released | BackStage::Cleared) => Self::From(BackStep::Limit),
            Some(BackStage::ByHand) => Self::ReleaseOnly,
            Some(BackStage::Delivered | BackStage::Retiring | BackStage::Retired) => Self::None,
        }
    }
}

/// Takes the steps of the way back from `first` on, until the nodes have their files.
pub(crate) async fn go_back<S: WayBackSteps>(steps: &mut S, first: BackStep, mode: RunMode) -> Result<(), CliError> {
    let mut checked = steps.check().await?;
    if mode == RunMode::DryRun {
        return Ok(());
    }
    if first == BackStep::Question {
        checked = steps.confirm(checked).await?;
    }
    let remaining = async {
        if first != BackStep::Limit {
            checked = steps.record(checked).await?;
        }
        let ended = steps.end_signing(checked).await?;
        let cleared = steps.clear(ended).await?;
        steps.deliver(cleared).await
    };
    remaining.await.map_err(|error| error.after_change(UNFINISHED))
}
