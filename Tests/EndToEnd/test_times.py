"""Reading times and calendar arithmetic. The expected values come from Python's datetime and zoneinfo."""

import calendar
import datetime as dt
import json
import random
import zoneinfo

import harness

EPOCH = dt.datetime(1970, 1, 1, tzinfo=dt.UTC)
MILLISECOND = dt.timedelta(milliseconds=1)


def milliseconds(time):
    return (time - EPOCH) // MILLISECOND


def iso(text):
    return milliseconds(dt.datetime.fromisoformat(text))


def local(time, zone):
    return (EPOCH + time * MILLISECOND).astimezone(zoneinfo.ZoneInfo(zone))


class WithValues(harness.WithDirectory):
    def assert_values(self, cases):
        lines = self.printed("\n".join(f"(println (to-json {form}))" for form, _ in cases))
        self.assertEqual([(form, json.loads(line)) for (form, _), line in zip(cases, lines, strict=True)], cases)


class Reading(WithValues):
    def test_a_fraction_after_the_seconds_has_any_length(self):
        self.assert_values(
            [
                (f'(parse-time "05.03.2024 10:00:07{fraction} Z" "dd.MM.yyyy HH:mm:ss.SSS X")', iso(f"2024-03-05T10:00:07{fraction}Z"))
                for fraction in ("", ".5", ".25", ".125", ".123456", ".05")
            ]
        )

    def test_a_fraction_without_a_separator_has_a_fixed_length(self):
        self.assert_values(
            [
                ('(parse-time "10000705" "HHmmssSSS")', None),
                ('(parse-time "10:00:07:5" "HH:mm:ss:SSS")', None),
                ('(parse-time "10:00:07." "HH:mm:ss.SSS")', None),
            ]
        )

    def test_an_abbreviation_means_what_it_meant_in_the_zone(self):
        cases = []
        for zone, text in [
            ("Asia/Manila", "2024-02-29T12:30Z"),
            ("America/Havana", "2024-07-01T12:00Z"),
            ("Europe/Moscow", "2012-06-01T12:00Z"),
            ("Europe/Moscow", "2015-06-01T12:00Z"),
            ("Asia/Pyongyang", "2016-06-01T12:00Z"),
            ("Asia/Kolkata", "2024-06-01T12:00Z"),
            ("Europe/Dublin", "2024-06-01T12:00Z"),
            ("Asia/Shanghai", "2024-06-01T12:00Z"),
            ("Europe/Berlin", "2050-10-30T01:30Z"),
            ("America/Chicago", "2024-11-03T06:30Z"),
            ("America/Chicago", "2024-11-03T07:30Z"),
        ]:
            time = local(iso(text), zone)
            cases += [
                (f'(parse-time "{time:%a %b %e %T %Z %Y}" :zone "{zone}")', iso(text)),
                (f'(parse-time "{time:%F %T %Z}" :zone "{zone}")', iso(text)),
                (f'(parse-time "{time:%F %R %Z}" "yyyy-MM-dd HH:mm z" "{zone}")', iso(text)),
            ]
        self.assert_values(cases)

    def test_an_abbreviation_that_is_not_in_force_keeps_its_offset(self):
        self.assert_values(
            [
                ('(parse-time "2024-07-01 12:00 CET" "yyyy-MM-dd HH:mm z" "Europe/Berlin")', iso("2024-07-01T12:00+01:00")),
                ('(parse-time "2024-07-01 12:00 EDT" :zone "Europe/Berlin")', iso("2024-07-01T12:00-04:00")),
                ('(parse-time "2024-07-01 12:00 +0800 PST" "yyyy-MM-dd HH:mm Z z")', iso("2024-07-01T12:00+08:00")),
            ]
        )

    def test_a_contradictory_or_ambiguous_string_is_nil(self):
        self.assert_values(
            [
                (f"(parse-time {arguments})", None)
                for arguments in [
                    '"2024-02-29 13:30 +0100 Z" "yyyy-MM-dd HH:mm Z X"',
                    '"2024/03/2024-02-29" "yyyy/MM/yyyy-MM-dd"',
                    '"2024-02-29 12.30"',
                    '"0044-03-15 12:00:00+00 BC"',
                    '"2024-02-29 02:30 +0100 PM"',
                    '"2024-07-01 12:00 CDT" :zone "Asia/Shanghai"',
                    '"2024-07-01 12:00 IST" :zone "Europe/Berlin"',
                    '"Feb 29, 2024 13:00 AM"',
                ]
            ]
        )

    def test_a_repeated_field_that_agrees_is_read(self):
        self.assert_values([('(parse-time "24/02/2024-02-29" "yy/MM/yyyy-MM-dd")', iso("2024-02-29T00:00Z"))])

    def test_an_offset_with_seconds_survives_a_round_trip(self):
        self.assert_values(
            [
                ('(format-time 0 :zone "Africa/Monrovia")', local(0, "Africa/Monrovia").isoformat(timespec="milliseconds")),
                ('(parse-time (format-time 0 :zone "Africa/Monrovia"))', 0),
            ]
        )

    def test_a_misleading_pattern_is_refused_and_its_correction_reads_the_time(self):
        time = dt.datetime(2024, 3, 5, 17, 20, tzinfo=dt.UTC)
        cases = [
            ("dd.mm.yyyy HH:mm", "write MM", "dd.MM.yyyy HH:mm", "%d.%m.%Y %H:%M"),
            ("dd.MM.yyyy HH:MM", "write mm", "dd.MM.yyyy HH:mm", "%d.%m.%Y %H:%M"),
            ("yyyy-mm-dd HH:MM", "write MM", "yyyy-MM-dd HH:mm", "%F %R"),
            ("yyyyMMddHHMM", "write mm", "yyyyMMddHHmm", "%Y%m%d%H%M"),
            ("yyyy-MM-dd HH:mm:SS", "write ss", "yyyy-MM-dd HH:mm:ss", "%F %T"),
            ("yyyy-MM-dd HH:mm a", "write hh", "yyyy-MM-dd hh:mm a", "%F %I:%M %p"),
            ("yyyy-MM-dd hh:mm", "write HH", "yyyy-MM-dd HH:mm", "%F %R"),
            ("yyyy-dd HH:mm", "write MM", "yyyy-MM-dd HH:mm", "%F %R"),
            ("yyyyMd HH:mm", "yyyyMMdd", "yyyyMMdd HH:mm", "%Y%m%d %R"),
            ("YYYY-MM-dd HH:mm", "write yyyy", "yyyy-MM-dd HH:mm", "%F %R"),
        ]
        done = self.run_program("\n".join(f'(parse-time "" "{wrong}")' for wrong, *_ in cases))
        for (wrong, advice, *_), message in zip(cases, done.stderr.strip().split("\n\n"), strict=True):
            self.assertIn(f'error[time-pattern]: the pattern "{wrong}"', message)
            self.assertIn(advice, message.splitlines()[-1])
        self.assert_values([(f'(parse-time "{time.strftime(text)}" "{right}")', milliseconds(time)) for *_, right, text in cases])

    def test_a_computed_pattern_is_checked_when_it_is_used(self):
        self.assert_values([('(try (parse-time "05.03.2024" (lower "dd.MM.yyyy")) (catch e (get e :error)))', "invalid-argument")])

    def test_confused_letters_and_a_missing_year_are_errors(self):
        done = self.run_program('(format-time 0 "yyyy-mm-dd") (parse-time "" "MMM d HH:mm")', command="check")
        self.assertRegex(done.stderr, r"(?s)error.*write MM.*error.*has no year")
        self.assertEqual(done.returncode, 2)

    def test_a_job_can_compute_a_zone_with_a_short_name(self):
        self.write("zones.txt", "uk\n")
        lines = self.printed("""(define-mapreduce j :input (distributed-files "zones.txt") :output (stdout)
            :map (lambda (line) (emit line (format-time 1719835200000 "HH:mm" (get {"uk" "GB"} line)))))""")
        self.assertEqual(lines, [f"uk\t{local(1719835200000, 'Europe/London'):%H:%M}"])


def added(time, amount, unit, zone):
    start = local(time, zone)
    if unit == "hour":
        return time + amount * 3_600_000
    if unit in ("day", "week"):
        wall = start + dt.timedelta(days=amount * (7 if unit == "week" else 1))
    else:
        year, month = divmod(start.year * 12 + start.month - 1 + amount * {"month": 1, "quarter": 3, "year": 12}[unit], 12)
        wall = start.replace(year=year, month=month + 1, day=min(start.day, calendar.monthrange(year, month + 1)[1]))
    same_offset = milliseconds(wall.replace(tzinfo=dt.timezone(start.utcoffset())))
    return same_offset if local(same_offset, zone).utcoffset() == start.utcoffset() else milliseconds(wall.replace(fold=0))


def truncated(time, unit, zone):
    """Finds the first quarter of an hour whose local date is in the same unit."""
    day = local(time, zone).date()
    first = {
        "day": day,
        "week": day - dt.timedelta(day.weekday()),
        "month": day.replace(day=1),
        "quarter": day.replace(month=(day.month - 1) // 3 * 3 + 1, day=1),
        "year": day.replace(month=1, day=1),
    }[unit]
    start = iso(f"{first}T00:00+15:00")
    while local(start, zone).date() < first:
        start += 900_000
    return start


class Arithmetic(WithValues):
    CHANGES = (
        ("Europe/Berlin", "2024-03-31T01:00Z"),
        ("Europe/Berlin", "2023-10-29T01:00Z"),
        ("America/Sao_Paulo", "2016-10-16T03:00Z"),
        ("America/Sao_Paulo", "2016-02-21T02:00Z"),
        ("America/Havana", "2024-11-03T05:00Z"),
        ("Pacific/Apia", "2011-12-30T10:00Z"),
        ("Australia/Lord_Howe", "2024-10-05T15:30Z"),
        ("Asia/Kathmandu", "2024-02-29T00:00Z"),
        ("America/Asuncion", "2023-10-01T04:00Z"),
        ("America/New_York", "2060-03-14T07:00Z"),
        ("UTC", "1968-01-31T00:00Z"),
    )

    def test_results_near_clock_changes_and_month_ends_agree_with_zoneinfo(self):
        generator = random.Random(1)
        cases = []
        for zone, change in self.CHANGES * 25:
            time = iso(change) + generator.choice([generator.randrange(-8, 8) * 900_000, generator.randrange(-(10**8), 10**8)])
            unit, amount = generator.choice(["hour", "day", "day", "week", "month", "quarter", "year"]), generator.randrange(-3, 4)
            start = added(time, -amount, unit, "UTC") if generator.random() < 0.7 else time
            cases.append((f'(add-time {start} {amount} :{unit}s :zone "{zone}")', added(start, amount, unit, zone)))
            if unit != "hour":
                cases.append((f'(truncate-time {time} \'{unit} "{zone}")', truncated(time, unit, zone)))
        self.assert_values(cases)

    def test_hours_start_on_the_local_clock(self):
        self.assert_values(
            [
                (f'(truncate-time {iso(time)} \'hour :zone "{zone}")', iso(start))
                for zone, time, start in [
                    ("America/Los_Angeles", "2023-11-05T01:40-07:00", "2023-11-05T01:00-07:00"),
                    ("America/Los_Angeles", "2023-11-05T01:40-08:00", "2023-11-05T01:00-08:00"),
                    ("Asia/Kolkata", "1969-11-05T01:40+05:30", "1969-11-05T01:00+05:30"),
                    ("Australia/Lord_Howe", "2024-10-06T02:45+11:00", "2024-10-06T02:30+11:00"),
                ]
            ]
        )

    def test_a_result_outside_the_calendar_is_an_error(self):
        self.assert_values(
            [
                (f"(try {form} (catch e (get e :error)))", "invalid-argument")
                for form in [
                    "(add-time 0 9223372036854775807 'years)",
                    "(add-time 0 -9223372036854775808 'days)",
                    "(add-time 0 8030 'years)",
                    "(truncate-time 9223372036854775807 'day)",
                    '(add-time 0 1 (str "fort" "night"))',
                ]
            ]
        )
