//! Schedules for resuming a file whose ids are forgotten, which random faults rarely produce.

use super::*;
use crate::campaign::scripted;

struct Scene {
    world: World,
    bank: Client,
    dice: Dice,
    file: File,
}

fn accounts() -> [AccountId; 3] {
    ["x", "y", "shop"].map(|name| account(name, sites()[0]))
}

fn sale(from: &[AccountId], amount: u64) -> Line {
    let [.., shop] = accounts();
    Line { from: from.into(), to: shop, amount, has_reference: false }
}

impl Scene {
    /// Runs a process, and returns the outcome of each line.
    async fn run(&mut self) -> Vec<Value> {
        self.file.run(&mut self.dice, "30s", pending::<()>()).await;
        settle_all(&self.world).await;
        self.file.outputs.last().unwrap().lines.iter().map(|line| line["outcome"].clone()).collect()
    }

    async fn forget_ids_of(&self, payers: &[AccountId]) {
        for payer in payers.repeat(50) {
            self.bank.cancel(self.bank.new_id(), payer, WITHIN).await.unwrap();
        }
    }

    fn payments(&self) -> Payments {
        read_payments(&self.world.record.borrow().chain)
    }
}

fn play(lines: Vec<Line>, flags: &str, schedule: impl AsyncFnOnce(&mut Scene)) {
    simulate(async {
        let mut plan = plan(0);
        plan.limits.ids_remembered_max = 20;
        let (mut world, context) = start_bank(&plan, 0).await;
        let machine = machine(context, world.entropy.split());

        let flags = flags.split(' ').map(str::to_owned).collect();
        let file = File { name: "group".into(), lines, flags, outputs: Vec::new() };
        let scene = async {
            schedule(&mut Scene { bank: client(&mut world), dice: Dice(world.entropy.split()), world, file }).await;
        };
        machine.run(Box::pin(scene)).await;
    });
}

fn resume_groups_with_lists() {
    let [x, y, shop] = accounts();
    let invoice = Line { has_reference: true, ..sale(&[x], 1) };
    for (first, flags) in
        [(sale(&[x], 1), "--together"), (invoice.clone(), "--together"), (invoice, "--together --at B")]
    {
        play(vec![first, sale(&[x, y], 2 * OPENING)], flags, async |scene| {
            assert_eq!(scene.run().await, ["refused"; 2], "{flags}");
            scene.bank.send(&Order::all(shop, x)).await.unwrap();

            for _ in 0..2 {
                scene.forget_ids_of(&[x, y]).await;
                assert_eq!(scene.run().await, ["approved"; 2], "{:?}", scene.file);
            }

            let mut counts = Counts::default();
            check(&scene.file, &scene.payments(), &BTreeSet::new(), &mut counts);
            assert_eq!(counts.get("lines paid under a later id"), 2);
        });
    }
}

#[test]
fn a_group_with_a_list_of_payers_is_paid_under_later_ids_and_then_reported_as_paid() {
    scripted("a_group_with_a_list", resume_groups_with_lists);
}

fn resume_a_line_without_its_group() {
    let [busy, quiet, _] = accounts();
    play(vec![sale(&[busy], 1)], "--together", async |scene| {
        // The first process only begins the run. No site sees the group before the busy payer has forgotten its ids.
        scene.run().await;
        scene.forget_ids_of(&[busy]).await;
        scene.file.name = "later group".into();
        scene.file.lines = vec![sale(&[quiet], 2), sale(&[busy], 3)];
        assert_eq!(scene.run().await, ["approved"; 2]);

        scene.file.lines.truncate(1);
        scene.file.flags.clear();
        assert_ne!(scene.run().await, ["refused"]);
        assert_eq!(scene.payments()[&scene.file.note(0)].len(), 1);
    });
}

#[test]
fn a_line_that_its_group_has_paid_under_a_later_id_is_not_paid_again_without_the_group() {
    scripted("a_line_that_its_group", resume_a_line_without_its_group);
}

/// Resumes a file in which a slice learns of the later ids while the next slice still waits for another site.
async fn resume_beside_a_slow_site(scene: &mut Scene) {
    let [x, y, shop] = accounts();
    let [a, slow, c] = sites();
    let slow_payer = account("x", slow);

    // The first line of each home is sent alone, and the others in slices of two.
    scene.file.lines = vec![sale(&[slow_payer], 1), Line { to: x, ..sale(&[shop], 1) }];
    scene.run().await;
    scene.forget_ids_of(&[x, y]).await;
    scene.file.lines.extend([1, 2, 3].map(|amount| sale(&[x, y], amount)));
    assert_eq!(scene.run().await, ["approved"; 5]);

    scene.file.lines.push(sale(&[slow_payer], OPENING));
    scene.world.set(Set::Cut([(a, slow), (slow, a), (c, slow), (slow, c)].into())).await;
    scene.file.run(&mut scene.dice, "10s", pending::<()>()).await;

    let lines = &scene.file.outputs[2].lines;
    assert!(lines[..5].iter().all(|line| line["outcome"] == "approved"), "a paid line is not found: {lines:?}");
    assert_eq!(lines[5]["outcome"], "unknown");
}

#[test]
fn a_slow_slice_finds_its_lines_under_their_later_ids() {
    scripted("a_slow_slice", || play(Vec::new(), "--window=8", resume_beside_a_slow_site));
}
