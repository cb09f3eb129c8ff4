//! The prompt: a line editor with completion and history.

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::MemHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor};

use super::KnownNames;
use super::history::{HISTORY_MAX, PromptHistory};
use super::lines::ReadLine;
use crate::cli::shell::{Grammar, complete};

/// A prompt at the terminal.
pub(super) struct Prompt {
    text: String,
    editor: Result<Editor<Completion, MemHistory>, String>,
    history: PromptHistory,
}

impl Prompt {
    pub(super) fn new(program: &str, completion: Completion) -> Self {
        let history = PromptHistory::of(program);
        let editor = editor(&history, completion).map_err(|error| error.to_string());
        Self { text: format!("{program}> "), editor, history }
    }

    /// Shows the prompt and reads a line.
    pub(super) fn read(&mut self) -> ReadLine {
        let editor = match &mut self.editor {
            Ok(editor) => editor,
            Err(error) => return ReadLine::Failed(format!("this terminal cannot be used: {error}")),
        };
        match editor.readline(&self.text) {
            Ok(line) => {
                self.history.add(&line);
                ReadLine::Line(line)
            }
            Err(ReadlineError::Interrupted) => ReadLine::Cleared,
            Err(ReadlineError::Eof) => ReadLine::End,
            Err(error) => ReadLine::Failed(format!("the terminal cannot be read: {error}")),
        }
    }
}

fn editor(history: &PromptHistory, completion: Completion) -> rustyline::Result<Editor<Completion, MemHistory>> {
    let config = Config::builder()
        .completion_type(CompletionType::List)
        .max_history_size(HISTORY_MAX)?
        .history_ignore_dups(true)?
        .auto_add_history(true)
        // Bracketed paste would have to be switched off if the process ends while a line is being typed.
        .bracketed_paste(false)
        .build();
    let remembered = MemHistory::with_config(&config);
    let mut editor = Editor::with_history(config, remembered)?;
    editor.set_helper(Some(completion));
    for line in history.lines() {
        editor.add_history_entry(line.as_str())?;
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

impl Completer for Completion {
    type Candidate = String;

    fn complete(&self, line: &str, at: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let (start, mut candidates) = complete(&line[..at], self.grammar, &self.names.lock());
        if matches!(line[..start].rsplit(';').next().map(str::trim), Some("" | "help")) {
            let is_new = |name: &&String| name.starts_with(&line[start..at]) && self.grammar.word(name).is_none();
            candidates.extend(self.commands.iter().filter(is_new).cloned());
        }
        if let [only] = candidates.as_mut_slice() {
            only.push(' ');
        }
        Ok((start, candidates))
    }
}

impl Hinter for Completion {
    type Hint = String;
}

impl Highlighter for Completion {}

impl Validator for Completion {}

impl rustyline::Helper for Completion {}
