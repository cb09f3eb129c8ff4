//! The behaviour on which the stores rely, on whichever system runs the tests.

use std::assert_matches;
use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Write as _};

use super::files::{FileId, read_at, sync_directory, sync_file, truncate_appended, try_lock_advisory, write_at};

#[test]
fn an_open_file_keeps_its_id_when_a_copy_takes_its_name() {
    let directory = tempfile::tempdir().unwrap();
    let [path, aside] = ["log", "aside"].map(|name| directory.path().join(name));
    let file = File::create(&path).unwrap();
    let id = FileId::of(&file).unwrap();

    fs::rename(&path, &aside).unwrap();
    fs::write(&path, "").unwrap();
    assert_eq!(FileId::at(&aside).unwrap(), id);
    assert_ne!(FileId::at(&path).unwrap(), id);

    fs::remove_file(&aside).unwrap();
    assert_eq!(FileId::at(&aside).unwrap_err().kind(), ErrorKind::NotFound);
}

#[test]
fn a_locked_file_can_be_shortened_synced_and_read_but_not_locked_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("export");
    let mut file = File::options().read(true).append(true).create(true).open(&path).unwrap();
    try_lock_advisory(&file).unwrap();

    file.write_all(b"one, tw").unwrap();
    truncate_appended(&file, &path, 5).unwrap();
    file.write_all(b"two").unwrap();
    sync_file(&path).unwrap();
    sync_directory(directory.path()).unwrap();

    assert_eq!(fs::read(&path).unwrap(), b"one, two");
    assert_matches!(try_lock_advisory(&File::open(&path).unwrap()), Err(TryLockError::WouldBlock));
}

#[test]
fn a_read_at_a_position_is_complete_or_fails() {
    let file = tempfile::tempfile().unwrap();
    write_at(&file, 2, b"cd").unwrap();
    write_at(&file, 0, b"ab").unwrap();

    let mut read = [0; 3];
    read_at(&file, 1, &mut read).unwrap();
    assert_eq!(&read, b"bcd");
    assert_eq!(read_at(&file, 2, &mut read).unwrap_err().kind(), ErrorKind::UnexpectedEof);
}

#[cfg(target_os = "linux")]
#[test]
fn only_the_calling_thread_gets_a_lower_priority() {
    let nice = || rustix::process::getpriority_process(None).unwrap();
    let before = nice();
    let lowered = std::thread::Builder::new().spawn(move || {
        super::process::lower_thread_priority();
        nice()
    });
    assert_eq!(lowered.unwrap().join().unwrap(), (before + 10).min(19));
    assert_eq!(nice(), before);
}
