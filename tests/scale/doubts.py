"""When a benchmark withholds its p99."""
import unittest

from scenarios.machine import doubt, read_ticks


def after(user=0, idle=0, io_wait=0, stolen=0):
    return doubt(read_ticks("cpu  5 5 5 5 5 5 5 5 5 5\ncpu0 1"),
                 read_ticks(f"cpu  {5 + user} 5 5 {5 + idle} {5 + io_wait} 5 5 {5 + stolen} 999 999\ncpu0 1"))


class Doubts(unittest.TestCase):
    def test_a_machine_with_time_to_spare_is_trusted(self):
        self.assertEqual([after(user=940, idle=50, stolen=10), after(user=900, io_wait=100), after()], ["", "", ""])

    def test_the_cause_is_named(self):
        self.assertEqual(after(user=480, idle=500, stolen=20), "the hypervisor took 2% of the time")
        self.assertEqual(after(user=960, idle=40), "the machine was overloaded: 96% busy")


if __name__ == "__main__":
    unittest.main()
