//! Lets Envoy write access logs to `/dev/stdout` under systemd.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt as _;
use std::process::Stdio;
use std::thread;

/// Returns a standard output for a child that leads to `output`, and that it can open by its path.
///
/// Linux cannot open a socket, such as the journal's, in that way. The child then gets a pipe, which
/// a thread copies until it is closed.
///
/// # Errors
/// Fails if the process is out of file descriptors or threads.
pub(super) fn reopenable(output: impl AsFd) -> io::Result<Stdio> {
    let mut file = File::from(output.as_fd().try_clone_to_owned()?);
    if !file.metadata()?.file_type().is_socket() {
        return Ok(file.into());
    }
    let (reader, writer) = io::pipe()?;
    thread::Builder::new().spawn(move || {
        // Other processes share the socket, so each write is a whole line.
        for mut line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            line.push(b'\n');
            // The pipe must be drained even if the socket is closed.
            let _ = file.write_all(&line);
        }
    })?;
    Ok(writer.into())
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;
    use std::process::Command;

    use super::*;

    #[test]
    fn child_opens_stdout_that_leads_to_socket() {
        let (journal, output) = UnixStream::pair().unwrap();
        let status = Command::new("sh")
            .args(["-c", "echo entry >> /dev/stdout"])
            .stdout(reopenable(output).unwrap())
            .status()
            .unwrap();
        assert!(status.success());
        assert_eq!(io::read_to_string(journal).unwrap(), "entry\n");
    }
}
