//! Rules for messages, checked when a message is sent.
//!
//! A collection is one PREPARE to all nodes, and the logs in their PROMISEs. A baby is a node with a new store that its
//! peers have not admitted yet. An incarnation is the identity of a store, and an epoch that of a process.

use super::*;

/// Checks an outgoing message against all rules.
pub fn messages(record: &mut Record, outgoing: &Outgoing) -> CheckResult {
    let reached = record.reached.get(&outgoing.from).cloned().unwrap_or_default();
    r3_messages_report_only_durable_state(&reached, outgoing)?;
    r3_a_vote_is_durable_before_it_is_sent(record, outgoing)?;
    r3_a_committed_block_is_chosen(record, outgoing)?;
    c7_a_promise_overtakes_no_claim_and_no_freeze(record, &reached, outgoing)?;
    r4_a_promise_reports_the_last_vote(record, outgoing)?;
    r1_no_vote_above_the_next_height(record, &reached, outgoing)?;
    r11_babies_do_not_vote(&reached, outgoing)?;
    r11_an_incarnation_is_durable_before_it_is_known(record, outgoing)?;
    r3_promises_never_fall(record, outgoing)?;
    r3_no_ballot_is_used_by_two_processes(record, outgoing)?;
    r6_one_block_per_ballot_and_height(record, outgoing)?;
    r4_a_block_is_bounded_and_shared(record, outgoing)?;
    r6_a_majority_has_answered_the_last_collection(record, outgoing)?;
    v1_most_new_voters_have_promised(record, outgoing)
}

/// V1: a block that names voters is built only after a majority of them has answered. A slow shop answers an
/// earlier collection than the one that builds the block (D11).
fn v1_most_new_voters_have_promised(record: &Record, Outgoing { from, epoch, message, .. }: &Outgoing) -> CheckResult {
    let Message::Accept(accept) = message else { return Ok(()) };
    let Some(Change::Voters(Election { voters, .. })) = accept.block.change() else { return Ok(()) };
    let (ballot, height, hash) = (accept.ballot, accept.block.height(), accept.block.hash());
    let has_earlier_vote = record.votes.get(&(height, hash)).is_some_and(|votes| votes.keys().any(|at| *at < ballot));
    let is_adopted = has_earlier_vote || record.voted_for.contains(&hash);
    let last = record.collections.get(&(*from, *epoch)).filter(|last| (last.asked.0, last.asked.1) == (ballot, height));
    let Some(Collection { promised_in_round: promised, .. }) = last else { return Ok(()) };
    if is_adopted {
        return Ok(());
    }

    let present = voters.iter().filter(|voter| *voter == from || promised.contains(voter)).count();
    ensure(2 * present > voters.len(), || format!("V1: {from} names {voters:?}; only {promised:?} have promised"))
}

/// R3, R7: a message only reports what is durable at its sender.
///
/// The exception is a node that is asked about the height above its own: it may know that height from a block that is
/// not durable yet.
fn r3_messages_report_only_durable_state(reached: &Reached, Outgoing { from, message, .. }: &Outgoing) -> CheckResult {
    let ballot = |ballot: Ballot| reached.promise >= Some(ballot);
    let durable = match message {
        Message::Hello(hello) => hello.height <= reached.height && (reached.admitted || !hello.votes),
        Message::Promise(promise) => {
            let log = &promise.log;
            let last = log.first.plus(log.operations.len() as u64).0.saturating_sub(1);
            ballot(promise.ballot) && (log.operations.is_empty() || Seq(last) <= reached.seq)
        }
        Message::Accept(accept) => ballot(accept.ballot),
        Message::Accepted(accepted) => ballot(accepted.ballot),
        Message::Idle(idle) => ballot(idle.ballot),
        Message::Nack(nack) => {
            let may_run_ahead = matches!(nack.kind, NackKind::Outbid { .. }) && nack.height.next() == nack.asked;
            nack.promised <= reached.promise && (nack.height <= reached.height || may_run_ahead)
        }
        Message::ReconcileAck(ack) => ack.height().unwrap_or_default() <= reached.height,
        Message::BlocksResponse(response) => {
            response.blocks.last().is_none_or(|block| block.height() <= reached.height)
        }
        _ => true,
    };
    ensure(durable, || format!("R3, R7: {from} says {message:?}; its disk never held more than {reached:?}"))
}

/// R3: the block of a COMMIT is durable at a majority. It need not be durable at the sender.
fn r3_a_committed_block_is_chosen(record: &mut Record, Outgoing { from, message, .. }: &Outgoing) -> CheckResult {
    let Message::Commit(commit) = message else { return Ok(()) };
    if record.reached.get(from).is_none_or(|reached| reached.height < commit.height) {
        record.counts.add("COMMITs before the block is durable at their sender");
    }
    ensure(is_chosen(record, commit.height, commit.hash), || {
        format!("R3: {from} says {message:?}; nothing of the kind is")
    })
}

/// C7, L9: others conclude from a PROMISE that its sender obeys the claims, freezes and ends below it, also after a crash.
fn c7_a_promise_overtakes_no_claim_and_no_freeze(
    record: &Record,
    reached: &Reached,
    Outgoing { from, message, .. }: &Outgoing,
) -> CheckResult {
    let Message::Promise(promise) = message else { return Ok(()) };
    let unwritten = (reached.height.next().0..promise.height.0).filter_map(|height| record.chain.block(Height(height)));
    let restriction =
        unwritten.flat_map(|block| block.entries()).find(|(entry, _, details)| match entry.operation.action {
            Action::Hold { .. } => details.is_some_and(|details| details.paid_to.is_some()),
            Action::Set { state, .. } => !state.is_open(),
            Action::Transfer { .. } => {
                let schedule = details.and_then(|details| details.schedule.as_deref());
                matches!(schedule, Some(paxos_banking::ledger::Schedule::End(_)))
            }
            Action::Open { .. } => false,
        });
    ensure(restriction.is_none(), || format!("C7, L9: {from} says {message:?}; its disk lacks {restriction:?}"))
}

/// R3: a reported vote is durable, unless a later vote or the block itself has replaced it in the store.
fn r3_a_vote_is_durable_before_it_is_sent(record: &Record, Outgoing { from, message, .. }: &Outgoing) -> CheckResult {
    let (ballot, height) = match message {
        Message::Accepted(accepted) => (accepted.ballot, accepted.height),
        Message::Promise(promise) => match &promise.accepted {
            Some(slot) => (slot.ballot, slot.block.height()),
            None => return Ok(()),
        },
        _ => return Ok(()),
    };
    let Some(head) = record.heads.get(from) else { return Err(format!("R3: {from} votes, and its store is empty")) };
    let held = head.accepted.is_some_and(|held| held.height > height || (held.height, held.ballot) >= (height, ballot));
    ensure(head.height >= height || held, || format!("R3: {from} says {message:?}; its disk holds {head:?}"))
}

/// R4: a PROMISE reports the last vote of its sender at that height under a lower ballot, even if a later vote has
/// replaced it.
///
/// Votes under the same or a higher ballot may be newer than the PROMISE, so they do not count.
fn r4_a_promise_reports_the_last_vote(record: &Record, Outgoing { from, message, .. }: &Outgoing) -> CheckResult {
    let Message::Promise(promise) = message else { return Ok(()) };
    if promise.collection == CollectionNumber::UNASKED {
        return ensure(promise.accepted.is_none(), || format!("R4: {from} offers its log, and says {message:?}"));
    }
    let at_height = record.votes.range((promise.height, Hash::ZERO)..(promise.height.next(), Hash::ZERO));
    let lower = at_height.flat_map(|((_, hash), ballots)| {
        ballots.range(..promise.ballot).map(move |(ballot, voters)| (*ballot, *hash, voters))
    });
    let expected = lower.filter(|(.., voters)| voters.contains(from)).map(|(ballot, hash, _)| (ballot, hash)).max();
    let reported = promise.accepted.as_ref().map(|slot| (slot.ballot, slot.block.hash()));
    // Up to the height at which a store was replaced, the votes are those of the store before it.
    let replaced_at = record.chain.tip().members().nodes().get(from).map(|member| member.since);
    let exempt = record.rolled_back.contains(from) || Some(promise.height) <= replaced_at;
    ensure(exempt || reported >= expected, || format!("R4: {from} says {message:?}; it has voted for {expected:?}"))
}

/// R1: a node votes at most for its own height + 1. A vote for its own height was written together with the block.
///
/// A PROMISE may be sent before the previous block is written, if that block is chosen.
fn r1_no_vote_above_the_next_height(
    record: &mut Record,
    reached: &Reached,
    Outgoing { from, message, .. }: &Outgoing,
) -> CheckResult {
    let height = match message {
        Message::Promise(promise) => {
            if promise.height > reached.height.next() && promise.height <= chosen_height(record).next() {
                record.counts.add("PROMISEs that overtook a block");
                return Ok(());
            }
            promise.height
        }
        Message::Accepted(accepted) => accepted.height,
        _ => return Ok(()),
    };
    ensure(height <= reached.height.next(), || format!("R1: {from} at height {} says {message:?}", reached.height))
}

/// R11: a node neither promises nor votes until its store contains the mark of its admission.
fn r11_babies_do_not_vote(reached: &Reached, Outgoing { from, message, .. }: &Outgoing) -> CheckResult {
    let votes = matches!(message, Message::Promise(_) | Message::Accepted(_));
    ensure(reached.admitted || !votes, || format!("R11: {from} is a baby and says {message:?}"))
}

/// R3: the ballot that a process reports to a peer as promised never falls, and is never below one that an earlier
/// process of the node reported to any peer.
///
/// Messages of one process to different peers may overtake each other, so they are not compared.
fn r3_promises_never_fall(record: &mut Record, Outgoing { from, epoch, to, message }: &Outgoing) -> CheckResult {
    let reported = match message {
        Message::Promise(promise) if !record.limited.contains_key(from) => promise.ballot,
        Message::Accepted(accepted) => accepted.ballot,
        _ => return Ok(()),
    };
    let of_node = record
        .reported_promises
        .range((*from, Epoch { number: 0, token: 0 })..)
        .take_while(|((node, _), _)| node == from);
    let earlier = of_node.filter(|((_, of), _)| of.number < epoch.number).flat_map(|(_, reported)| reported.values());
    let by_earlier = earlier.max().copied();
    let by_this = record.reported_promises.entry((*from, *epoch)).or_default();
    let before = by_earlier.max(by_this.get(to).copied());
    by_this.insert(*to, before.max(Some(reported)).unwrap_or(reported));
    ensure(before <= Some(reported), || format!("R3: {from} had promised {before:?} and says {message:?}"))
}

/// R3: after a restart, a proposer never reuses a ballot under which it has proposed a block.
fn r3_no_ballot_is_used_by_two_processes(
    record: &mut Record,
    Outgoing { epoch, message, .. }: &Outgoing,
) -> CheckResult {
    let ballot = match message {
        Message::Accept(accept) => accept.ballot,
        _ => return Ok(()),
    };
    let first = *record.ballots.entry(ballot).or_insert(*epoch);
    ensure(first == *epoch, || format!("R3: {message:?} uses a ballot of the process with {first:?} again"))
}

/// R6: at most one block is proposed for each ballot and height.
fn r6_one_block_per_ballot_and_height(record: &mut Record, Outgoing { message, .. }: &Outgoing) -> CheckResult {
    let Message::Accept(accept) = message else { return Ok(()) };
    let (height, hash) = (accept.block.height(), accept.block.hash());
    let first = *record.first_proposed.entry(hash).or_insert(accept.ballot);
    if first.node != accept.ballot.node {
        record.counts.add("blocks adopted from another proposer");
    }
    let known = *record.proposals.entry((accept.ballot, height)).or_insert(hash);
    ensure(known == hash, || format!("R6: two blocks for {}, height {height}: {known} and {hash}", accept.ballot))
}

/// R6: a proposer sends ACCEPT or IDLE only after a majority has answered its last collection. Answers to earlier
/// collections do not count.
///
/// An IDLE may still go to one peer when the next PREPARE has already gone to another.
fn r6_a_majority_has_answered_the_last_collection(record: &mut Record, outgoing: &Outgoing) -> CheckResult {
    let Outgoing { from, epoch, to, message } = outgoing;
    let last = record.collections.get_mut(&(*from, *epoch));
    // A PREPARE is only recorded. An ACCEPT or IDLE ends a collection: `over` is its ballot and height.
    let over = match message {
        Message::Prepare(prepare) => {
            let asked = (prepare.ballot, prepare.height, prepare.collection);
            match last {
                Some(last) if last.asked == asked => drop(last.asked_of.insert(*to)),
                last => {
                    let same_round = last.filter(|last| (last.asked.0, last.asked.1) == (asked.0, asked.1));
                    let promised_in_round = same_round.as_ref().map_or_default(|last| last.promised_in_round.clone());
                    let promised_before = same_round.map(|last| std::mem::take(&mut last.promised));
                    let (asked_of, promised) = ([*to].into(), BTreeSet::new());
                    let collection = Collection { asked, asked_of, promised, promised_before, promised_in_round };
                    record.collections.insert((*from, *epoch), collection);
                }
            }
            return Ok(());
        }
        Message::Accept(accept) => (accept.ballot, accept.block.height()),
        Message::Idle(idle) => (idle.ballot, idle.height),
        _ => return Ok(()),
    };
    let Some(last) = last.filter(|last| (last.asked.0, last.asked.1) == over) else { return Ok(()) };
    let ends_the_one_before = matches!(message, Message::Idle(_)) && !last.asked_of.contains(to);
    let promised = match &last.promised_before {
        Some(before) if ends_the_one_before => before.clone(),
        _ => last.promised.clone(),
    };
    ensure(are_a_majority(record, over.1, promised.iter().chain([from])), || {
        format!("R6: {from} says {message:?}; its last collection was answered by {promised:?} only")
    })
}

/// R4: the size of a block is limited. Each origin gets an equal share of the limit, if it offered that many entries.
fn r4_a_block_is_bounded_and_shared(record: &mut Record, outgoing: &Outgoing) -> CheckResult {
    let Outgoing { from, to, message, .. } = outgoing;
    let (ballot, block) = match message {
        Message::Promise(_) if record.limited.contains_key(from) => return Ok(()),
        // A PROMISE that was sent without a PREPARE may be too late for this height.
        Message::Promise(promise) if promise.collection == CollectionNumber::UNASKED => return Ok(()),
        Message::Promise(promise) => {
            // Only the first offer counts, because later collections under the same ballot offer at least as much.
            let offer = (promise.log.first, promise.log.operations.len() as u64);
            record.offers.entry((promise.ballot, promise.height, *from)).or_insert(offer);
            record.voted_for.extend(promise.accepted.as_ref().map(|slot| slot.block.hash()));
            return Ok(());
        }
        Message::Accept(accept) => (accept.ballot, &accept.block),
        _ => return Ok(()),
    };
    // A block that was first proposed by another proposer, or by an earlier process of this one, is completed
    // unchanged.
    let own_vote = record.heads.get(from).and_then(|head| head.accepted).map(|vote| vote.hash);
    let hash = block.hash();
    if record.first_proposed.contains_key(&hash) || record.voted_for.contains(&hash) || own_vote == Some(hash) {
        return Ok(());
    }
    let nodes = nodes(record, block.height()).len();
    let capacity = (record.limits.block_bytes_max / OPERATION_BYTES_MAX).max(nodes);
    ensure(block.entry_count() <= capacity, || format!("R4: {from} proposes to {to} more than {capacity}: {block:?}"))?;
    // D10: the block may take an earlier log of a slow shop, whose PROMISE is still on its way.
    let is_shop = |node| record.chain.tip().members().voters().is_some_and(|voters| !voters.contains(node));
    let promised = record.collections.get(&(*from, outgoing.epoch)).map(|last| &last.promised);
    let is_late_shop = |node| is_shop(node) && promised.is_some_and(|promised| !promised.contains(node));
    for run in block.runs().iter().filter(|run| !is_late_shop(&run.origin)) {
        let Some((first, count)) = record.offers.get(&(ballot, block.height(), run.origin)) else { continue };
        let offered = (first.0 + count).saturating_sub(run.first.0);
        let expected = offered.min((capacity / nodes) as u64);
        ensure(run.operations.len() as u64 >= expected, || {
            format!("R4: {} offered {offered} entries, {expected} are its share; {from} proposes {block:?}", run.origin)
        })?;
    }
    Ok(())
}

/// R11: an incarnation is durable at a peer before its link is used, and before its node learns that it is known.
fn r11_an_incarnation_is_durable_before_it_is_known(
    record: &Record,
    Outgoing { from, to, message, .. }: &Outgoing,
) -> CheckResult {
    let Message::Hello(hello) = message else { return Ok(()) };
    let Some(claimed) = hello.known.incarnation else { return Ok(()) };
    // Earlier incarnations also count, because a block with a newer one may have been written a moment ago.
    let known = known_incarnations(record, *from, *to);
    ensure(known.contains(&claimed) || record.damaged.contains(from), || {
        format!("R11: {from} tells {to} that it knows it as {claimed}; its disk says {known:?}")
    })
}

/// Returns the incarnation of a peer that a node's disk contains. The last block that names the peer's store counts, or
/// else the incarnation that the peer has reported.
pub fn known_incarnation(record: &Record, node: NodeId, peer: NodeId) -> Option<Incarnation> {
    known_incarnations(record, node, peer).last().copied()
}

/// Returns all incarnations of a peer that the node's disk has contained, the current one last.
fn known_incarnations(record: &Record, node: NodeId, peer: NodeId) -> Vec<Incarnation> {
    let name = format!("{}{peer}", paxos_banking::store::field::PEER);
    let reported = record.disks[&node].durable_field(&name);
    let reported = reported.and_then(|bytes| record::decode::<Peer>(&name, Kind::Peer, &bytes).ok());
    let mut known: Vec<_> = reported.into_iter().map(|peer| peer.incarnation).collect();
    let last = record.chain.tip().members().changed();
    let height = record.heads.get(&node).map_or(Height(0), |head| head.height.min(last));
    for block in (1..=height.0).filter_map(|height| record.chain.block(Height(height))) {
        match block.change() {
            Some(Change::Replace(replacement)) if replacement.node == peer => known.push(replacement.incarnation),
            Some(Change::Add(addition)) if addition.node == peer => known.push(addition.incarnation),
            // The block's information may be older than what the peer has told since, so it is not the current one.
            Some(
                Change::Replace(Replacement { known: reported, .. })
                | Change::Add(Addition { known: reported, .. })
                | Change::Remove(Removal { known: reported, .. })
                | Change::Voters(Election { known: reported, .. }),
            ) => {
                if let Some(incarnation) = reported.get(&peer) {
                    known.insert(0, *incarnation);
                }
            }
            _ => {}
        }
    }
    known
}
