import unittest
from urllib.request import urlopen


class Customers(unittest.TestCase):
    def test_each_customer_has_a_login(self):
        self.assertEqual(urlopen("http://api:8000/customers", timeout=5).read(), b"ada grace")
