import json
import random
import unittest
from urllib.request import urlopen


class Orders(unittest.TestCase):
    def test_an_order_is_listed(self):
        order = random.getrandbits(48)
        urlopen(f"http://proxy/orders/{order}", b"", timeout=5).read()
        self.assertIn(order, json.load(urlopen("http://proxy/orders", timeout=5)))
