import unittest
import uuid
from urllib.request import urlopen


class Payments(unittest.TestCase):
    def test_each_payment_is_booked_once(self):
        account = f"http://api:8000/accounts/{uuid.uuid4().hex}"
        self.assertEqual(urlopen(account, timeout=5).read(), b"0")
        for _ in range(2):
            self.assertEqual(urlopen(account, b"", timeout=5).read(), b"booked")
        self.assertEqual(urlopen(account, timeout=5).read(), b"2")
