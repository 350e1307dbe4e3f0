//! Fuzzes the decoding of the messages of a copy.

use std::path::Path;

use bytes::Bytes;
use ollin_archiver::ArchiveFile;
use ollin_fuzz::Fuzz;
use ollin_link::Message;

use crate::message::{CopyRequest, CopyResponse};

#[test]
fn fuzzed_archive_copy_messages_never_name_a_file_outside_the_copy_folder() {
    let file = ArchiveFile::Table(7);
    let seeds = [
        CopyRequest::Read { file, offset: 1, length: 2 }.to_message(),
        CopyResponse::Files(vec![(file, 9), (ArchiveFile::Manifest(1), 9)]).to_message(),
        CopyResponse::Piece(Bytes::from_static(b"piece")).to_message(),
        CopyResponse::Unavailable("why".to_owned()).to_message(),
    ];
    Fuzz::new("archive-copy-message").seeds(seeds.map(Vec::from)).run(|bytes| {
        if let Some(request) = CopyRequest::from_message(bytes) {
            assert_eq!(CopyRequest::from_message(&request.to_message()), Some(request));
        }
        if let Some(CopyResponse::Files(files)) = CopyResponse::decode(bytes) {
            assert!(files.iter().all(|(file, _)| file.path_in(Path::new("copy")).parent() == Some(Path::new("copy"))));
        }
    });
}
