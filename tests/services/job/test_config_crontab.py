"""A crontab's schedule means the same in systemd's syntax."""

import subprocess

import pytest

from pcsx.services.job.config_crontab import NOT_DUE, is_crontab, mark_date_tests, to_calendars


@pytest.mark.parametrize(
    ("schedule", "calendars"),
    [
        ("* * * * *", ["*-*-* *:*:00"]),
        ("*/25 1-7/3 * * *", ["*-*-* 01,04,07:00,25,50:00"]),
        ("5/30 08,09 * JAN-feb *", ["*-01,02-* 08,09:05,35:00"]),
        ("0 0 * * 0", ["Sun *-*-* 00:00:00"]),
        ("0 0 * * 5-7", ["Sun,Fri,Sat *-*-* 00:00:00"]),
        ("0 0 * * sat-sun", ["Sun,Sat *-*-* 00:00:00"]),
        ("30 4 1,15 * fri", ["*-*-01,15 04:30:00", "Fri *-*-* 04:30:00"]),
        ("0 0 */15 * 1", ["Mon *-*-01,16,31 00:00:00"]),
        ("0 0 1-31 * 1", ["*-*-* 00:00:00", "Mon *-*-* 00:00:00"]),
        ("@weekly", ["Sun *-*-* 00:00:00"]),
    ],
)
def test_schedule_is_translated(schedule: str, calendars: list[str]):
    assert is_crontab(schedule) and to_calendars(schedule) == calendars


@pytest.mark.parametrize(
    ("schedule", "complaint"),
    [
        ("@reboot", "omit schedule="),
        ("@often", "one of @hourly"),
        ("0 0 * * * root /bin/backup", "user= and command="),
        ("60 * * * *", "from 0 to 59"),
        ("*/0 * * * *", "not a valid minute"),
        ("0 22-2 * * *", "backwards"),
        ("0 0 L * *", "from 1 to 31"),
        ("0 0 * * 1#2", "not a valid day of the week"),
    ],
)
def test_invalid_schedule_is_explained(schedule: str, complaint: str):
    with pytest.raises(ValueError, match=complaint):
        to_calendars(schedule)


@pytest.mark.parametrize(
    ("script", "status"),
    [
        ('[ "$(date +%u)" = 8 ] && echo backup 2>&1', NOT_DUE),
        ("test `date +%u` -lt 8 && test $(date +%d) -gt 40 && (true; true)", NOT_DUE),
        ('[ "$(date +%u)" -lt 8 ] && true && false', 1),
        ('[ "$(date +%u)" -lt 8 ] && true', 0),
        ('[ "$(date +%u)" -lt x ] && true', 2),
        ('[ "$(date +%u)" = 8 ] && true || exit 5', 5),
        ('[ "$(date +%u)" = 8 ] && true; exit 5', 5),
        ("test -d /mnt/absent && true", 1),
    ],
)
def test_only_a_false_test_of_the_date_skips_a_run(script, status):
    argv = ["/bin/sh", "-c", mark_date_tests(script)]
    assert subprocess.run(argv, capture_output=True, check=False).returncode == status
