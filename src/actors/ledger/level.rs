//! The first use of something that needs a higher format level (L12).

use actix::{Context, Handler, Message as ActixMessage};

use super::LedgerActor;

/// Lets the Ledger use a format level at once, and raise the chain to it. All nodes must be able to read the level.
#[derive(Debug, ActixMessage)]
#[rtype(result = "bool")]
pub struct UseLevel(pub u8);

impl Handler<UseLevel> for LedgerActor {
    /// True if the raise begins with this message.
    type Result = bool;

    fn handle(&mut self, UseLevel(level): UseLevel, ctx: &mut Context<Self>) -> bool {
        let is_new = level > self.core.level();
        let effects = self.core.raise_level(level);
        self.run(effects, ctx);
        is_new
    }
}
