//! A bank without random faults, in which a schedule runs one file.

use super::*;

pub struct Scene {
    pub world: World,
    pub bank: Client,
    pub dice: Dice,
    pub file: File,
}

pub fn accounts() -> [AccountId; 3] {
    ["x", "y", "shop"].map(|name| account(name, sites()[0]))
}

pub fn sale(from: &[AccountId], amount: u64) -> Line {
    let [.., shop] = accounts();
    Line { from: from.into(), to: shop, amount, has_reference: false }
}

impl Scene {
    /// Runs a process, and returns the outcome of each line.
    pub async fn run(&mut self) -> Vec<Value> {
        self.file.run(&mut self.dice, "30s", pending::<()>()).await;
        settle_all(&self.world).await;
        self.outcomes()
    }

    pub fn outcomes(&self) -> Vec<Value> {
        self.file.outputs.last().unwrap().lines.iter().map(|line| line["outcome"].clone()).collect()
    }

    pub async fn forget_ids_of(&self, payers: &[AccountId]) {
        for payer in payers.repeat(50) {
            self.bank.cancel(self.bank.new_id(), payer, WITHIN).await.unwrap();
        }
    }

    /// Cuts the links between a site and the other nodes. Clients still reach it.
    pub async fn cut_off(&self, site: NodeId) {
        let others = sites().into_iter().filter(|other| *other != site);
        self.world.set(Set::Cut(others.flat_map(|other| [(site, other), (other, site)]).collect())).await;
    }

    pub async fn heal(&self) {
        self.world.set(Set::Cut([].into())).await;
    }

    /// Compares all results so far with the chain.
    pub fn check(&self) -> Counts {
        let mut counts = Counts::default();
        check(&self.file, &self.payments(), &BTreeSet::new(), &mut counts);
        counts
    }

    pub fn payments(&self) -> Payments {
        read_payments(&self.world.record.borrow().chain)
    }
}

pub fn play(lines: Vec<Line>, flags: &str, schedule: impl AsyncFnOnce(&mut Scene)) {
    simulate(async {
        let mut plan = plan(0);
        plan.limits.ids_remembered_max = 20;
        let (mut world, context) = start_bank(&plan, 0).await;
        let machine = machine(context, world.entropy.split());

        let flags = flags.split_whitespace().map(str::to_owned).collect();
        let file = File { name: "group".into(), lines, flags, ..File::default() };
        let scene = async {
            schedule(&mut Scene { bank: client(&mut world), dice: Dice(world.entropy.split()), world, file }).await;
        };
        machine.run(Box::pin(scene)).await;
    });
}
