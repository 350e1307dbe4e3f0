use ollin_protocol::gossip::CheckpointSignedFields;
use ollin_protocol::header::CheckpointHeader;

use super::*;
use crate::sample::{PROPOSER, SLOT, attestation, block, checkpoint, recovered, terms};

fn hear(board: &mut Board, message: ConsensusMessage) -> PostOutcome {
    board.post(&recovered(message), MessageSource::Peer(PeerId::random()))
}

fn block_of(index: u64, transactions: usize) -> BlockProposal {
    block(PROPOSER, index, vec![Fr::ZERO; transactions])
}

#[test]
fn a_second_signing_root_is_an_equivocation_even_with_the_same_archive_root() {
    let mut board = Board::default();
    let posted = [0, 0, 1, 2, 3].map(|variant| hear(&mut board, attestation(2, PROPOSER, terms(variant))));
    let expected =
        [PostOutcome::New, PostOutcome::Known, PostOutcome::Equivocation, PostOutcome::Equivocation, PostOutcome::BoardFull];
    assert_eq!(posted, expected, "another header is another message");
    assert_eq!(hear(&mut board, attestation(3, PROPOSER, terms(1))), PostOutcome::New);
    assert_eq!(board.latest_tally(), Some((SLOT, 2)));

    let posted = [0, 1, 2, 3, 4, 5].map(|variant| hear(&mut board, checkpoint(PROPOSER, terms(variant), None)));
    assert_eq!((posted[4], posted[5]), (PostOutcome::Equivocation, PostOutcome::BoardFull));
    assert_eq!(board.checkpoint(SLOT).unwrap().terms, terms(0), "only the first is processed");
}

#[test]
fn a_message_mirrored_from_another_replica_is_still_new_once_when_gossiped() {
    let (mut board, message) = (Board::default(), attestation(2, PROPOSER, terms(0)));
    assert_eq!(
        [(); 2].map(|()| board.post(&recovered(message.clone()), MessageSource::Mirror)),
        [PostOutcome::New, PostOutcome::Known]
    );
    assert_eq!([(); 2].map(|()| hear(&mut board, message.clone())), [PostOutcome::New, PostOutcome::Known]);
}

#[test]
fn a_checkpoint_first_gossiped_without_its_last_block_is_accepted_again_with_it() {
    let mut board = Board::default();
    let with = |last_block| checkpoint(PROPOSER, terms(0), last_block);
    let posted = [None, Some(block_of(1, 1)), Some(block_of(1, 1)), None].map(|last_block| hear(&mut board, with(last_block)));
    assert_eq!(posted, [PostOutcome::New, PostOutcome::New, PostOutcome::Known, PostOutcome::Known]);
    assert_eq!(board.block(SLOT, BlockIndex::new(1)).unwrap().0, &block_of(1, 1));
    assert_eq!(
        board.posts().filter(|post| post.sequence.is_some()).count(),
        1,
        "the mirror sends the block inside its checkpoint"
    );
    assert_eq!([(); 2].map(|()| hear(&mut board, with(Some(block_of(1, 2))))), [PostOutcome::EmbeddedEquivocation; 2]);
}

#[test]
fn the_gossip_board_limits_blocks_transactions_and_retained_slots() {
    let mut board = Board::default();
    let posted = [(71, 1), (72, 1), (0, 65_536), (1, 65_536)];
    let posted = posted.map(|(index, transactions)| hear(&mut board, ConsensusMessage::Block(block_of(index, transactions))));
    assert_eq!(posted, [PostOutcome::New, PostOutcome::BoardFull, PostOutcome::New, PostOutcome::BoardFull]);
    for slot in 10..20 {
        let header = CheckpointHeader { slot: Slot::new(slot), ..CheckpointHeader::default() };
        hear(&mut board, checkpoint(PROPOSER, CheckpointSignedFields { header, ..terms(0) }, None));
    }
    assert_eq!(board.posts().map(|post| post.duty.slot.get()).collect::<Vec<_>>(), [16, 17, 18, 19]);
}

#[test]
fn a_proposal_with_its_transactions_is_forwarded_once_even_after_a_copy_without_them() {
    for proposal in [ConsensusMessage::Block(block_of(0, 1)), checkpoint(PROPOSER, terms(0), Some(block_of(0, 1)))] {
        let (mut knowing, source) = (Board::default(), MessageSource::Peer(PeerId::random()));
        hear(&mut knowing, proposal.clone());
        for mut board in [knowing, Board::default()] {
            let posted = [(); 2].map(|()| board.post_with_txs(&recovered(proposal.clone()), source));
            assert_eq!(posted, [PostOutcome::New, PostOutcome::Known]);
            assert_eq!(hear(&mut board, proposal.clone()), PostOutcome::Known);
        }
    }
}
