//! Advice for operators of an unsafe Redis: the commands that repair it, in the right order.
//!
//! The commands must be safe for the server in question. Its log can be older or newer than its memory, or missing, and
//! its next start may forget changed settings. The *log* is the append-only file (AOF) of the Redis, and the *snapshot*
//! is its RDB file.

use std::path::{Path, PathBuf};

use super::address::{RedisAddress, RedisPlace};
use super::files::{LOG, LOG_FOLDER, SNAPSHOT, ServerFiles};
use super::info::Info;
use crate::store::UnsafeSetting;
use crate::types::NodeId;
use crate::types::shell::{quoted, quoted_path};

/// Introduction of a list of commands.
const STEPS: &str = "run these steps in order: ";

/// The log file of a server that does not write a log at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OldLog {
    /// There is no log, or the server has all its data. A new log may replace it.
    Replaceable,
    /// The log contains data that the server does not have.
    Newer,
    /// This process cannot read the directory of the log.
    Unreadable,
}

/// A file that a server did not load at its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UnloadedFile {
    /// The snapshot.
    Snapshot,
    /// A log in a single file.
    Log,
    /// A log in several files.
    LogFolder,
}

/// A server, and what the advice for it depends on.
pub(super) struct RedisServer<'a> {
    pub(super) address: &'a RedisAddress,
    pub(super) info: &'a Info<'a>,
    /// `None` if the server does not report its directory.
    pub(super) files: Option<ServerFiles>,
}

impl RedisServer<'_> {
    /// Returns the commands that correct these settings.
    pub(super) fn fix_settings(&self, settings: &[UnsafeSetting], old_log: OldLog) -> String {
        if old_log == OldLog::Newer {
            let reason = "the server did not read its log, which contains more data than the server has loaded, and \
                          which CONFIG SET would replace";
            return format!("{reason}; {}", steps(&self.load_log_commands(settings)));
        }

        let cli = self.cli();
        let set = |setting: &UnsafeSetting| format!("{cli} CONFIG SET {} {}", setting.name, setting.needed);
        let mut commands: Vec<String> = settings.iter().map(set).collect();
        if !self.info.has_log() {
            commands.push(self.wait_for_log_command());
        }

        // CONFIG SET lasts only until the server restarts, so the change must also be saved.
        let mut more = String::new();
        match (self.info.configuration(), self.info.has_log()) {
            (Some(file), _) => {
                commands.push(format!("{cli} CONFIG REWRITE"));
                more = format!(
                    ", which saves the change in {file} (if the server may not write there, edit the file yourself)"
                );
            }
            (None, false) => commands.extend([format!("{cli} SHUTDOWN SAVE"), self.start_command()]),
            (None, true) => {
                let given = settings.iter().map(|setting| format!("--{} {}", setting.name, setting.needed));
                let given = given.collect::<Vec<_>>().join(" ");
                more = format!(
                    "; it has no configuration file, so the change is lost at its next start: add `{given}` to the \
                     command that starts it"
                );
            }
        }

        let steps = format!("{}{more}", steps(&commands));
        if old_log == OldLog::Unreadable {
            format!("{}; if there is none, {steps}", self.look_for_log())
        } else {
            steps
        }
    }

    /// Returns the advice for a server whose next start would not use a log.
    pub(super) fn make_log_permanent(&self) -> String {
        let steps =
            steps(&[self.wait_for_log_command(), format!("{} SHUTDOWN SAVE", self.cli()), self.start_command()]);
        // `INFO` can look the same if the server was started with `--appendonly yes`.
        format!(
            "{steps}; if its start command already contains `--appendonly yes`, restart it with that command instead"
        )
    }

    /// Returns the advice for a server that refuses to show its settings with this `reply`.
    pub(super) fn show_settings(&self, reply: &str) -> String {
        let cli = self.cli();
        if reply.starts_with("NOPERM") {
            let user = self.address.credentials.as_ref().and_then(|credentials| credentials.user());
            let user = quoted(user.unwrap_or("default"));
            return format!("let this user read them: `{cli} ACL SETUSER {user} '+config|get'`");
        }
        // A server with a log loads the log at its start, so do not replace its snapshot.
        let save = if self.info.has_log() { "NOSAVE" } else { "SAVE" };
        let place = self.info.configuration().unwrap_or("the command that starts it");
        format!(
            "remove `rename-command CONFIG` from {place} without changing anything else, stop the server with `{cli} \
             SHUTDOWN {save}`, and start it as before. The node then reports what else to change. If the settings \
             cannot be read, as with a hosted Redis, pass --accept-unsafe-store to skip this check"
        )
    }

    /// Returns the advice for a server that held a store when its node started, and is empty now.
    pub(super) fn explain_empty(&self, node: NodeId) -> String {
        let directory = self.files.as_ref().map_or_else(String::new, |files| {
            format!(", perhaps because it was started in a different directory (now {})", files.directory.display())
        });
        format!(
            "it no longer contains data of node {node}{directory}. If its files still exist, the store is intact: stop \
             the server with `{} SHUTDOWN NOSAVE`, start it in the directory that has them, and then start the node. \
             Only if they are permanently lost, start the node with this empty store, and admit it (paxbank members \
             replace). FLUSHALL or FLUSHDB may also have emptied the server. If this cluster is only a trial, reset \
             all its nodes together, as the end of docs/start/tutorial.md shows",
            self.cli()
        )
    }

    /// Returns the commands that recover the store of a node from a file that the server did not load.
    pub(super) fn recover_store(&self, node: NodeId, unloaded: UnloadedFile, files: &ServerFiles) -> String {
        let found = files.path(unloaded);
        let move_aside = |path: &Path| format!("mv {} {}", quoted_path(path), quoted_path(unused_path(path, "old")));
        let stop = format!("{} SHUTDOWN NOSAVE", self.cli());
        let used = if self.info.has_log_folder() { &files.log_folder } else { &files.log };
        let recovery = match unloaded {
            _ if self.info.holds_keys() => self.load_in_new_server(node, unloaded, files),
            UnloadedFile::LogFolder if !self.info.has_log_folder() => {
                format!(
                    "stop this server (`{stop}`), which is too old to read its log, and start Redis 7 or newer in its \
                     place"
                )
            }
            _ if !self.info.has_log() => steps(&self.load_log_commands(&[])),
            UnloadedFile::Snapshot => {
                let copy = unused_path(found, "copy");
                // The server may overwrite its snapshot when it stops. A log may begin with a snapshot, so the copy can
                // serve as a log.
                let keep = format!("cp -p {} {}", quoted_path(found), quoted_path(&copy));
                let take = format!("mv {} {}", quoted_path(&copy), quoted_path(&files.log));
                steps(&[keep, stop, move_aside(used), take, self.start_command()])
            }
            UnloadedFile::Log | UnloadedFile::LogFolder => steps(&[stop, move_aside(used), self.start_command()]),
        };
        format!("to recover it, {recovery}. Only if you want to start a new store instead: `{}`", move_aside(found))
    }

    /// Returns the commands that load the files in another server, because this one already has data.
    fn load_in_new_server(&self, node: NodeId, unloaded: UnloadedFile, files: &ServerFiles) -> String {
        let directory = unused_path(&files.directory.join(node.as_str()), "redis");
        let read = if unloaded == UnloadedFile::LogFolder { &files.log_folder } else { &files.log };
        let copy = directory.join(read.file_name().unwrap_or_default());
        let port = self.info.get("tcp_port").parse().unwrap_or(6379_u16).saturating_add(1);
        let commands = [
            format!("mkdir {}", quoted_path(&directory)),
            format!("cp -rp {} {}", quoted_path(files.path(unloaded)), quoted_path(&copy)),
            format!(
                "redis-server redis.conf --port {port}{} --dir {}",
                file_name_options(files),
                quoted_path(&directory)
            ),
        ];
        let store = format!("redis://127.0.0.1:{port}/{}", self.address.database);
        let needs_upgrade = unloaded == UnloadedFile::LogFolder && !self.info.has_log_folder();
        let upgrade = if needs_upgrade { "install Redis 7 or newer, which has written this log, then " } else { "" };
        format!("{upgrade}{}, and start the node with --store {store}", steps(&commands))
    }

    /// Returns the commands that make the server load its log at the next start.
    fn load_log_commands(&self, settings: &[UnsafeSetting]) -> Vec<String> {
        let mut commands = Vec::new();
        if let Some(file) = self.info.configuration() {
            let others = settings.iter().filter(|setting| setting.name != "appendonly");
            let lines: String = others.map(|setting| format!("{} {}\\n", setting.name, setting.needed)).collect();
            // If the file has two lines for a setting, the last one wins.
            commands.push(format!("printf '\\nappendonly yes\\n{lines}' >> {}", quoted_path(Path::new(file))));
        }
        // The present data is saved as a snapshot beside the log.
        commands.extend([format!("{} SHUTDOWN SAVE", self.cli()), self.start_command()]);
        commands
    }

    fn look_for_log(&self) -> String {
        let hint = self.files.as_ref().map_or_else(
            || "`appendonlydir` or `appendonly.aof` in its directory".to_owned(),
            |files| format!("`ls -d {} {}`", quoted_path(&files.log_folder), quoted_path(&files.log)),
        );
        format!(
            "check on the server's machine for a log that it did not read ({hint}), because CONFIG SET would replace \
             that log; if there is one, run this check on that machine, as a user who may read the log"
        )
    }

    fn cli(&self) -> String {
        self.address.command()
    }

    /// Returns a shell command that waits until the log is complete.
    fn wait_for_log_command(&self) -> String {
        let cli = self.cli();
        format!("while {cli} INFO persistence | grep -E 'aof_rewrite_(in_progress|scheduled):1'; do sleep 1; done")
    }

    /// Returns the command that starts the server with its present files and configuration.
    fn start_command(&self) -> String {
        let program = Some(self.info.program()).filter(|name| name.contains("server")).unwrap_or("redis-server");
        let file =
            self.info.configuration().map_or_else(|| "redis.conf".to_owned(), |file| quoted_path(Path::new(file)));
        let mut command = format!("{program} {file} --port {}", self.info.get("tcp_port"));
        let mut add = |name: &str, path: &Path| command.push_str(&format!(" --{name} {}", quoted_path(path)));
        if let RedisPlace::Unix(path) = &self.address.place {
            add("unixsocket", Path::new(path));
        }
        if let Some(files) = &self.files {
            add("dir", &files.directory);
            command.push_str(&file_name_options(files));
        }
        command
    }
}

/// Formats commands as a numbered list that can be copied.
fn steps(commands: &[String]) -> String {
    let numbered = commands.iter().zip(1..).map(|(command, number)| format!("({number}) `{command}`"));
    let steps = numbered.collect::<Vec<_>>().join(", ");
    // Only the commands that start a server have this option; `redis-cli` gets `-p`.
    let restarts_server = commands.last().is_some_and(|last| last.contains(" --port "));
    let more = if restarts_server {
        " with its other start options, such as a password (if a service manager runs the server, use that to stop and \
         start it; otherwise it would restart the server between the steps)"
    } else {
        ""
    };
    format!("{STEPS}{steps}{more}")
}

/// Returns the options for file names that differ from the defaults.
fn file_name_options(files: &ServerFiles) -> String {
    let names = [
        ("dbfilename", &files.snapshot, SNAPSHOT),
        ("appendfilename", &files.log, LOG),
        ("appenddirname", &files.log_folder, LOG_FOLDER),
    ];
    let name = |path: &Path| quoted(path.file_name().unwrap_or_default().display());
    let others = names.into_iter().filter(|(_, path, default)| !path.ends_with(default));
    others.map(|(setting, path, _)| format!(" --{setting} {}", name(path))).collect()
}

/// Returns a path that does not exist, by adding an extension and if necessary a number.
fn unused_path(path: &Path, extension: &str) -> PathBuf {
    let named = |number: u32| {
        let mut name = path.as_os_str().to_owned();
        name.push(if number == 0 { format!(".{extension}") } else { format!(".{extension}{number}") });
        PathBuf::from(name)
    };
    (0..).map(named).find(|path| !path.exists()).unwrap_or_else(|| named(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_is_explained_whatever_the_configuration_file_is_called() {
        let address = "redis://127.0.0.1:7777".parse().unwrap();
        let info = Info::parse("config_file:/etc/valkey/valkey.conf\nexecutable:/usr/bin/valkey-server\ntcp_port:7777");
        let server = RedisServer { address: &address, info: &info, files: None };
        let restart = server.make_log_permanent();
        let expected = "`valkey-server /etc/valkey/valkey.conf --port 7777` with its other start options";
        assert!(restart.contains(expected), "{restart}");
        let without_restart = server.fix_settings(&[], OldLog::Replaceable);
        assert!(!without_restart.contains("start options"), "{without_restart}");
    }
}
