"""The time limit that the tests of the binary share."""

# A test fails if it has waited this long for a condition, a response or the end of a process. The limit only detects a
# hang, so it is far above what a slow and busy machine needs. A test that checks a duration names its own limit.
WAIT_SECONDS = 240
