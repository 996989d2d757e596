import unittest
from urllib.request import urlopen


class Notes(unittest.TestCase):
    def test_a_note_can_be_read(self):
        note = urlopen("http://api:8000/notes", b"buy milk", timeout=5).read().decode()
        self.assertEqual(urlopen(f"http://api:8000/notes/{note}", timeout=5).read(), b"buy milk")
