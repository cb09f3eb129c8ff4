//! Rules for the answers to transfers and openings.
//!
//! A horizon is the largest id that an account has forgotten. A baby is a node with a new store that its peers have not
//! admitted yet.

use super::*;

/// Checks an answer against all rules.
pub fn answers(record: &mut Record, number: u64, answer: &Answer) -> CheckResult {
    let request = record.answers.request(number);
    record.counts.answer(answer);
    let reached = record.reached.get(&record.chain.tip().home_of(request.from)).cloned().unwrap_or_default();
    r11_babies_decide_nothing(&reached, &request, answer)?;
    let returned = record.answers.tick();
    r10_approved_requests_stay_approved(record, (number, returned), answer)?;
    match answer {
        Answer::Approved(approval) => r10_settled_requests_stay_settled(record, number, approval)?,
        Answer::Refused(grounds) => History::refused_by_form(identity(&request), content(&request), grounds.refusal())
            .map_err(|violation| violation.to_string())?,
        Answer::Conflict => {
            r10_a_conflict_has_another_content(&record.answers, &request)?;
            record.answers.history.conflict(identity(&request), content(&request));
        }
        Answer::Expired => {
            r10_a_horizon_is_durable(record, &request)?;
            r10_only_old_ids_expire(record, &request)?;
            let now = record.answers.tick();
            record.answers.history.expired(identity(&request), now);
        }
        Answer::Busy | Answer::NotReady => {
            record.answers.history.turned_away(identity(&request));
        }
        Answer::Pending => {
            let Some(last) = record.answers.stopped.get(&number).copied() else {
                return Err(format!("R10: {request:?} is told as pending, though its client waits"));
            };
            record.answers.pending.entry(identity(&request)).or_insert(last);
        }
    }
    if Answers::outcome(answer).is_some() {
        r10_expired_ids_stay_expired(record, &request, returned)?;
    }
    traces(record, &request, answer)
}

/// R10: a home always reports the same outcome of a request, in answers and in lookups.
pub fn traces(record: &mut Record, request: &Request, answer: &Answer) -> CheckResult {
    let Some(outcome) = Answers::outcome(answer) else { return Ok(()) };
    if let Answer::Approved(approval) = answer {
        let reached = record.reached.get(&record.chain.tip().home_of(request.from)).cloned().unwrap_or_default();
        ensure(approval.seq <= reached.seq, || format!("R7: {request:?} is {approval:?}; durable is {reached:?}"))?;
        ensure(approval.height <= Some(chosen_height(record)), || {
            format!("R3: {approval:?}; nothing is chosen there")
        })?;
        r10_an_approval_matches_the_chain(record, request, approval)?;
    }
    let home = request.from.home();
    let known = record.answers.decided(request, outcome);
    // A lost store also loses the outcomes that it contained.
    match known {
        Ok(again) => {
            if again {
                record.counts.add("answers repeated");
            }
            Ok(())
        }
        Err(_) if record.exempt.destroyed.contains(&home) => Ok(()),
        Err(what) => Err(what),
    }
}

/// R11: a baby decides nothing.
fn r11_babies_decide_nothing(reached: &Reached, request: &Request, answer: &Answer) -> CheckResult {
    let decides = Answers::outcome(answer).is_some() || matches!(answer, Answer::Conflict | Answer::Expired);
    ensure(reached.admitted || !decides, || format!("R11: a baby says {answer:?} to {request:?}"))
}

/// R10: an approved request is never reported as undecided later, nor as expired while its entry is in the local log.
///
/// An older process is exempt, because it does not know what the newer one has approved.
fn r10_approved_requests_stay_approved(
    record: &Record,
    (number, returned): (u64, u64),
    answer: &Answer,
) -> CheckResult {
    let request = record.answers.request(number);
    let home = request.from.home();
    let called = record.answers.called(number);
    let Some(entry) = record.answers.entry_approved_before(&request, called) else { return Ok(()) };
    let lost = record.exempt.destroyed.contains(&home) || record.damaged.contains(&home);
    let exempt = lost || record.was_doubled(home, called, returned);
    let undecided = match answer {
        Answer::Busy | Answer::Pending => true,
        Answer::Expired => record.chain.entry(entry.0, entry.1).is_none(),
        _ => false,
    };
    ensure(exempt || !undecided, || format!("R10: {request:?} was approved as {entry:?}, and is {answer:?} now"))
}

/// R10: a settled request is always reported as settled later, with the same height.
///
/// The exception is a home that crashed before the block was on its disk, and has not received it again.
fn r10_settled_requests_stay_settled(record: &mut Record, number: u64, approval: &Approval) -> CheckResult {
    let (request, called) = (record.answers.request(number), record.answers.called(number));
    let now = record.answers.tick();
    let exempt = record.was_doubled(request.from.home(), called, now);
    if let Some(height) = approval.height {
        record.answers.history.settled_at(identity(&request), height, now);
        record.answers.settled.entry(identity(&request)).or_insert((now, height));
        return Ok(());
    }
    let settled = record.answers.settled.get(&identity(&request));
    let held = record.heads.get(&request.from.home()).map(|head| head.height);
    ensure(exempt || settled.is_none_or(|(reported_at, height)| *reported_at > called || held < Some(*height)), || {
        format!("R10: {request:?} was told as settled; now it is {approval:?}")
    })
}

/// R10: an approval names an entry of the chain, and the height of its block if it names one.
fn r10_an_approval_matches_the_chain(record: &Record, request: &Request, approval: &Approval) -> CheckResult {
    let Approval { origin, seq, height } = *approval;
    match record.chain.entry(origin, seq) {
        Some((at, entry)) => {
            let (from, to, amount) = entry.operation.triplet();
            let same = (entry.operation.id, from, to, amount) == (request.id, request.from, request.to, request.amount);
            ensure(
                (same || record.exempt.destroyed.contains(&origin)) && height.is_none_or(|height| height == at),
                || format!("R10: {request:?} is {approval:?}; the chain holds {entry:?} there, at height {at}"),
            )
        }
        None => ensure(height.is_none_or(|height| height > record.chain.height()), || {
            format!("R10: {request:?} is {approval:?}; the chain holds no such entry")
        }),
    }
}

/// R10: a conflict needs an earlier request with the same identity and other content.
fn r10_a_conflict_has_another_content(answers: &Answers, request: &Request) -> CheckResult {
    let story = answers.history.stories.get(&identity(request));
    ensure(story.is_some_and(|story| story.has_other_content(content(request))), || {
        format!("R10: {request:?} is a conflict, but nobody used its id for anything else")
    })
}

/// R10: a horizon is durable before a request is answered with `Expired`.
fn r10_a_horizon_is_durable(record: &Record, request: &Request) -> CheckResult {
    let home = request.from.home();
    let horizon = |owner| durable_horizon(record, home, owner);
    let durable = horizon(Some(request.from)).max(horizon(None));
    let exempt = record.exempt.destroyed.contains(&home) || record.damaged.contains(&home);
    ensure(exempt || durable >= Some(request.id), || {
        format!("R10: {request:?} has expired; the durable horizon is {durable:?}")
    })
}

/// R10: an id can only expire if its account received a request with a newer id.
///
/// All accounts that do not exist share one horizon, and an account inherits it when it is opened. A payment at
/// another site counts too: the gift for it has an id with the same time (S9).
fn r10_only_old_ids_expire(record: &Record, request: &Request) -> CheckResult {
    let home = request.from.home();
    let is_in_genesis = record.genesis.opening().contains_key(&request.from);
    let newer = |(account, largest): (&AccountId, &TransferId)| {
        let shared = !is_in_genesis && account.home() == home && !record.genesis.opening().contains_key(account);
        let is_at_other_site = *account != request.from && account.whole() == request.from.whole();
        ((*account == request.from || shared) && *largest > request.id)
            || (is_at_other_site && largest.unix_ms() >= request.id.unix_ms())
    };
    let again = record.answers.history.stories.get(&identity(request)).is_some_and(|story| story.asked.len() > 1);
    // R16: after the loss of a store, ids that it may have refused expire for all accounts.
    let is_lost = record.chain.tip().members().horizon_of(home) >= Some(request.id);
    ensure(again || is_lost || record.answers.largest_asked.iter().any(newer), || {
        format!("R10: {request:?} has expired, though nothing newer was ever asked of its account")
    })
}

/// R10: an id at or below the horizon is never executed or remembered again.
fn r10_expired_ids_stay_expired(record: &Record, request: &Request, now: u64) -> CheckResult {
    let home = request.from.home();
    let story = record.answers.history.stories.get(&identity(request));
    let expired = story.is_some_and(|story| story.expired.is_some());
    // An older process may still report an outcome that the newer one has forgotten.
    let exempt = record.was_doubled(home, now, now) || record.exempt.destroyed.contains(&home);
    ensure(!expired || exempt, || format!("R10: {request:?} had expired, and is decided now"))
}
