"""The parts of benches/age."""
