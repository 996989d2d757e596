import json
import unittest
from urllib.request import Request, urlopen


def call(method, path):
    return urlopen(Request(f"http://api:8000{path}", method=method), timeout=5).read().decode()


class Carts(unittest.TestCase):
    def setUp(self):
        self.cart = call("POST", "/carts")

    def test_a_new_cart_is_empty(self):
        self.assertEqual(json.loads(call("GET", self.cart)), [])

    def test_an_item_can_be_removed(self):
        call("PUT", f"{self.cart}/tea")
        call("DELETE", f"{self.cart}/tea")
        self.assertEqual(json.loads(call("GET", self.cart)), [])

    def test_items_add_up(self):
        call("PUT", f"{self.cart}/tea")
        call("PUT", f"{self.cart}/milk")
        self.assertEqual(json.loads(call("GET", self.cart)), ["milk", "tea"])
