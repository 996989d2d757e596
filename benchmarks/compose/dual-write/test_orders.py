import time
import unittest
from urllib.request import urlopen


class Orders(unittest.TestCase):
    def test_an_unknown_order_has_no_state(self):
        self.assertEqual(urlopen("http://api:8000/orders/none", timeout=5).read(), b"")

    def test_an_order_is_shipped(self):
        order = urlopen("http://api:8000/orders", b"", timeout=5).read().decode()
        time.sleep(1)
        self.assertEqual(urlopen(f"http://api:8000/orders/{order}", timeout=5).read(), b"shipped")
