//! The prompt: a line editor with completion and history.
//!
//! If the terminal does not mark pasted text, the editor returns the first line, and keeps a part of the others in its
//! buffer. The prompt therefore empties that buffer after each line, so that the session gets a paste as a whole, and can
//! run or discard it. The editor has no other way to hand out its buffer than to read further lines, which are not shown.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor};
use tokio::time::Instant;

use super::KnownNames;
use super::history::history_file;
use super::lines::ReadLine;
use crate::cli::shell::{Grammar, complete};
use crate::cli::{remark, typed_ahead};
use crate::platform::streams::{limit_input_wait, read_invisibly};

/// Begins each line that is not shown. In an empty line, a pasted Ctrl-D would look like a pause, and drop the buffer.
const PADDING: &str = " ";

/// No person presses two keys within this time.
const KEY_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Number of remembered lines.
const HISTORY_MAX: usize = 1_000;

type LineEditor = Editor<EditorHooks, FileHistory>;

/// A prompt at the terminal.
pub(super) struct Prompt {
    text: String,
    editor: Result<LineEditor, String>,
    history_file: Option<PathBuf>,
}

impl Prompt {
    pub(super) fn new(program: &str, completion: Completion) -> Self {
        let history_file = history_file(program);
        let editor = editor(history_file.as_deref(), completion).map_err(|error| error.to_string());
        Self { text: format!("{program}> "), editor, history_file }
    }

    /// Shows the prompt and reads a line, or several pasted ones.
    pub(super) fn read(&mut self) -> ReadLine {
        let editor = match &mut self.editor {
            Ok(editor) => editor,
            Err(error) => return ReadLine::Failed(format!("this terminal cannot be used: {error}")),
        };

        let mut lines = match read_text(editor, &self.text) {
            Ok(text) => typed_ahead::lines(&text),
            Err(ReadlineError::Eof) => return ReadLine::End,
            // After an error, the editor has dropped its buffer, so the waiting input may begin within a line.
            Err(error) => {
                discard_rest(0);
                return match error {
                    ReadlineError::Interrupted => ReadLine::Cleared,
                    _ => ReadLine::Failed(format!("the terminal cannot be read: {error}")),
                };
            }
        };
        if lines.first().is_some_and(|line| line.starts_with(typed_ahead::DISCARDED_MARK)) {
            discard_rest(lines.len() - 1);
            return ReadLine::Cleared;
        }

        // The prompt also works without its history, so errors are ignored.
        for line in &lines {
            drop(editor.add_history_entry(line.trim()));
        }
        if let Some(file) = &self.history_file {
            drop(editor.append_history(file));
        }

        match lines.len() > 1 {
            true => ReadLine::Pasted(lines),
            false => ReadLine::Line(lines.pop().unwrap_or_default()),
        }
    }
}

/// Reads a line, and the whole lines that have arrived with it.
fn read_text(editor: &mut LineEditor, prompt: &str) -> rustyline::Result<String> {
    let unfinished = typed_ahead::take_unfinished();
    set_mode(editor, ReadMode::Typing);
    let first = editor.readline_with_initial(prompt, (&unfinished, ""))?;

    // On a terminal such as TERM=dumb, the editor reads plain lines. It has no buffer then, and no initial text.
    if take_edited_line(editor).is_none() {
        return Ok(unfinished + &first);
    }

    let rest = read_invisibly(|| read_rest(editor))?;
    Ok(first + &rest)
}

/// Reads lines until the input pauses, and returns each after a line break.
fn read_rest(editor: &mut LineEditor) -> rustyline::Result<String> {
    let mut rest = String::new();
    set_mode(editor, ReadMode::Checking);
    loop {
        match editor.readline_with_initial("", (PADDING, "")) {
            Ok(line) => rest.extend(["\n", line.strip_prefix(PADDING).unwrap_or(&line)]),
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(error),
        }
        set_mode(editor, ReadMode::Pasting);
    }

    let unfinished = take_edited_line(editor).unwrap_or_default();
    typed_ahead::keep_unfinished(unfinished.trim_start().to_owned());
    Ok(rest)
}

fn set_mode(editor: &mut LineEditor, mode: ReadMode) {
    if let Some(hooks) = editor.helper_mut() {
        hooks.mode = mode;
    }
}

fn take_edited_line(editor: &LineEditor) -> Option<String> {
    editor.helper()?.line.take()
}

/// Discards the waiting input, and reports it together with the `count` lines that were already read.
fn discard_rest(count: usize) {
    if let Some(discarded) = typed_ahead::discarded_text(count + typed_ahead::discard()) {
        remark(format_args!("{discarded}, because an earlier line did not run."));
    }
}

fn editor(history_file: Option<&Path>, completion: Completion) -> rustyline::Result<LineEditor> {
    let config = Config::builder()
        .completion_type(CompletionType::List)
        .max_history_size(HISTORY_MAX)?
        .history_ignore_dups(true)?
        // With the terminal's marks around pasted text, the user can read that text before it runs.
        .bracketed_paste(true)
        .build();
    let mut editor = LineEditor::with_config(config)?;
    editor.set_helper(Some(EditorHooks {
        completion,
        mode: ReadMode::Typing,
        line: RefCell::default(),
        changed_at: Cell::default(),
    }));
    if let Some(file) = history_file {
        drop(editor.load_history(file));
    }
    Ok(editor)
}

/// Completes words while the user types.
pub(super) struct Completion {
    pub(super) grammar: Grammar,
    pub(super) names: KnownNames,
    /// Names of the client commands.
    pub(super) commands: Vec<String>,
}

impl Completion {
    /// Returns the start of the word before `at`, and its possible replacements.
    fn candidates(&self, line: &str, at: usize) -> (usize, Vec<String>) {
        let (start, mut candidates) = complete(&line[..at], self.grammar, &self.names.lock());
        if matches!(line[..start].rsplit(';').next().map(str::trim), Some("" | "help")) {
            let is_new = |name: &&String| name.starts_with(&line[start..at]) && self.grammar.word(name).is_none();
            candidates.extend(self.commands.iter().filter(is_new).cloned());
        }
        if let [only] = candidates.as_mut_slice() {
            only.push(' ');
        }
        (start, candidates)
    }
}

/// The part of the prompt that the editor calls while it reads.
struct EditorHooks {
    completion: Completion,
    mode: ReadMode,
    /// The line so far, which the editor does not return if the input ends.
    line: RefCell<Option<String>>,
    changed_at: Cell<Option<Instant>>,
}

impl EditorHooks {
    /// Returns the effect of a tab in the first line, which may be typed or pasted.
    ///
    /// A tab that had no effect would join a pasted `1` and `2` to `12`, so it separates words if it completes nothing.
    /// A number is completed only if it was typed and is unfinished, because `card-1` must not become `card-12` either.
    fn complete_or_separate(&self, line: &str, at: usize) -> (usize, Vec<String>) {
        let is_pasted = self.changed_at.get().is_some_and(|then| then.elapsed() < KEY_INTERVAL_MIN);
        let (start, candidates) = self.completion.candidates(line, at);

        let word = &line[start..at];
        let is_finished = is_pasted || candidates.iter().any(|candidate| candidate == word);
        if candidates.is_empty() || is_finished && word.ends_with(|c: char| c.is_ascii_digit()) {
            return (at, vec![" ".to_owned()]);
        }
        (start, candidates)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadMode {
    /// Waits for the user.
    Typing,
    /// Ends at once if nothing follows the first line, so that a typed command is not delayed.
    Checking,
    /// Ends at the first pause.
    Pasting,
}

impl Completer for EditorHooks {
    type Candidate = String;

    fn complete(&self, line: &str, at: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(match self.mode {
            ReadMode::Typing => self.complete_or_separate(line, at),
            // A pasted tab separates words.
            ReadMode::Checking | ReadMode::Pasting => (at, vec!["\t".to_owned()]),
        })
    }
}

impl Hinter for EditorHooks {
    type Hint = String;

    /// Gives no hint. The editor calls this after it has set the terminal to wait for keys, and after each change.
    fn hint(&self, line: &str, _: usize, _: &Context<'_>) -> Option<String> {
        if self.mode != ReadMode::Typing {
            // If the terminal is gone, the next read reports that.
            limit_input_wait(self.mode == ReadMode::Pasting || line != PADDING).ok();
        }
        self.line.replace(Some(line.to_owned()));
        self.changed_at.set(Some(Instant::now()));
        None
    }
}

impl Highlighter for EditorHooks {}

impl Validator for EditorHooks {}

impl rustyline::Helper for EditorHooks {}
