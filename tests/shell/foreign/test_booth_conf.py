"""booth.conf keeps what people wrote into it."""

from pcsx.shell.foreign.booth_conf import BoothConf

TEXT = """# our sites
site = 192.0.2.1
# the second one
site = 192.0.2.2
arbitrator = 192.0.2.3
# the shop
ticket = "web"
  # ten minutes
  expire = 600
# the end
"""


def test_comments_stay_with_their_lines_when_tickets_come_and_go():
    conf = BoothConf.parsed(TEXT, "booth.conf")
    assert conf.text() == TEXT
    conf.tickets["db"] = []
    assert conf.text() == TEXT.replace("# the end", 'ticket = "db"\n# the end')
    del conf.tickets["web"], conf.tickets["db"]
    assert conf.text() == TEXT[: TEXT.index("# the shop")] + "# the end\n"
