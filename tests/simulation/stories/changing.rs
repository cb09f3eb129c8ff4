//! Orders that have the reference of a leg that was made, and differ from it in one field (R15).

use paxos_banking::client::Order;
use paxos_banking::types::{AccountId, Amount, TransferId};

use super::chain::Execution;
use super::draw::{Dice, Kind, Leg, list};
use super::sites;

/// The fields by which a retry is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    Payers,
    Payee,
    Amount,
    RefundedPayment,
    Hold,
}

impl Field {
    /// Returns the fields in which another order can differ from this execution of a leg.
    pub fn of(leg: &Leg, made: &Execution) -> Vec<Self> {
        let mut fields = vec![Self::Payee, Self::Amount];
        // A refund has one payer, and the builder makes none out of a hold.
        if matches!(leg.kind, Kind::Payment | Kind::Refund) && leg.from.len() == 1 {
            fields.push(Self::RefundedPayment);
        }
        if matches!(leg.kind, Kind::Payment | Kind::Charge) {
            fields.push(Self::Hold);
        }
        if leg.kind == Kind::Payment && made.rows.len() > 1 {
            fields.push(Self::Payers);
        }
        fields
    }
}

impl Dice {
    /// Returns the leg as it was made, with one field changed, for any site.
    pub fn changed(&mut self, leg: &Leg, made: &Execution, field: Field) -> Leg {
        let Leg { mut from, mut to, .. } = leg.clone();
        let mut amount = made.amount();
        let mut sale = if leg.kind == Kind::Refund { leg.related } else { None };
        let mut hold = if leg.kind == Kind::Charge { leg.related } else { None };
        match field {
            Field::Payers => from.retain(|payer| *payer != made.rows[made.rows.len() - 1].from),
            Field::Payee => to = vec![AccountId::new("float", to[0].home()).unwrap()],
            Field::Amount => amount += 1,
            Field::RefundedPayment => sale = self.other_than(sale).or((to.len() > 1).then_some(made.id)),
            Field::Hold => hold = self.other_than(hold),
        }
        let amount = Amount::new(amount);
        let order = match (sale, hold) {
            (Some(sale), _) => Order::refund(sale, from[0], list(&to), amount),
            (_, Some(hold)) => Order::charge(hold, list(&from), to[0], amount),
            _ if leg.kind == Kind::Hold => Order::hold(list(&from), to[0], amount),
            _ => Order::pay(list(&from), to[0], amount),
        };
        // Without `up_to`, fewer payers would also have paid another amount.
        let order = if field == Field::Payers { order.up_to() } else { order };
        let order = leg.payee_site.into_iter().fold(order, Order::to_at);
        self.for_any_site(&Leg { order: order.note(&leg.name), ..leg.clone() }, made)
    }

    /// Returns a leg that a site decides alone, under a new id or under that of its execution.
    pub fn for_any_site(&mut self, leg: &Leg, made: &Execution) -> Leg {
        let Leg { order, .. } = leg.alone_at(self.pick(&sites()));
        Leg { order: self.pick(&[order.clone().id(made.id), order]), ..leg.clone() }
    }

    /// Returns another id, or none in place of one.
    fn other_than(&mut self, id: Option<TransferId>) -> Option<TransferId> {
        (id.is_none() || self.below(2) == 0).then(|| self.0.wide().into())
    }
}
