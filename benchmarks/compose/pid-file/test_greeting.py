import unittest
from urllib.request import urlopen


class Greeting(unittest.TestCase):
    def test_the_name_is_greeted(self):
        self.assertEqual(urlopen("http://api:8000/Ada", timeout=5).read(), b"Hello, Ada")
