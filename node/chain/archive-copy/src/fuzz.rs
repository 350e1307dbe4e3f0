//! Fuzzes the decoding of the messages of a copy.

use std::path::Path;

use bytes::Bytes;
use ollin_archiver::ArchiveFile;
use ollin_fuzz::Fuzz;

use crate::message::{ARCHIVE_COPY, CopyRequest, CopyResponse};

#[test]
fn fuzzed_archive_copy_messages_never_name_a_file_outside_the_copy_folder() {
    let file = ArchiveFile::Table(7);
    let seeds = [
        ARCHIVE_COPY.encode(&CopyRequest::Read { file, offset: 1, length: 2 }),
        ARCHIVE_COPY.encode(&CopyResponse::Files(vec![(file, 9), (ArchiveFile::Manifest(1), 9)])),
        ARCHIVE_COPY.encode(&CopyResponse::Piece(Bytes::from_static(b"piece"))),
        ARCHIVE_COPY.encode(&CopyResponse::Unavailable("why".to_owned())),
    ];
    Fuzz::new("archive-copy-message").seeds(seeds.map(Vec::from)).run(|bytes| {
        if let Some(request) = ARCHIVE_COPY.decode::<CopyRequest>(bytes) {
            assert_eq!(ARCHIVE_COPY.decode(&ARCHIVE_COPY.encode(&request)), Some(request));
        }
        if let Some(CopyResponse::Files(files)) = CopyResponse::decode(bytes) {
            assert!(files.iter().all(|(file, _)| file.path_in(Path::new("copy")).parent() == Some(Path::new("copy"))));
        }
    });
}
