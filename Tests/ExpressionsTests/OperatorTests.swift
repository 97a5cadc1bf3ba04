import Testing

@Suite struct OperatorTests {
    @Test func `integer arithmetic truncates and is checked`() {
        ExpressionCases.check(
            """
            7 / 2 => 3
            -7 / 2 => -3
            -7 % 2 => -1
            7 // 2 => 3
            1 / 0 => !division-by-zero
            1 % 0 => !division-by-zero
            NULL / 0 => NULL
            2147483647 + 1 => !overflow
            2147483647::bigint + 1 => 2147483648
            -2147483648 / -1 => !overflow
            65536 * 65536 => !overflow
            9223372036854775807 + 1 => !overflow
            -9223372036854775808 - 1 => !overflow
            -9223372036854775808 / -1 => !overflow
            -9223372036854775808 % -1 => 0
            NULL - -9223372036854775808 => NULL
            4294967296 * 4294967296 => !overflow
            4294967296 * -2147483648 => -9223372036854775808
            abs(-2147483648) => !overflow
            -(-9223372036854775807 - 1) => !overflow
            1 + '2' => 3
            1 + 'x' => !invalid-cast
            1 + true => !type-mismatch
            (5 & 3) + (5 | 3) + xor(5, 3) => 14
            1 << 30 => 1073741824
            1 << 31 => !overflow
            -8 >> 1 => -4
            """
        )
    }

    @Test func `decimal arithmetic is exact`() {
        ExpressionCases.check(
            """
            0.1 + 0.2 => 0.3
            1.50 - 2 => -0.50
            1.10 * 1.1 => 1.210
            5.5 % 2 => 1.5
            1.0 / 4 => 0.25
            1.0 / 0 => !division-by-zero
            1.5 % 0 => !division-by-zero
            typeof(1::decimal(15,2) * 1::decimal(15,2)) => DECIMAL(30,4)
            typeof(1 - 1::decimal(15,2)) => DECIMAL(16,2)
            typeof(0::decimal(38,20) * 0::decimal(38,20)) => DOUBLE
            999999999999999.99 * 999999999999999.99 => 999999999999999980000000000000.0001
            9223372036854775807 + 0.5 => 9223372036854775807.5
            99999999999999999999999999999999999999 + 1 => !overflow
            99999999999999999999999999999999999999 + 99999999999999999999999999999999999999 => !overflow
            10000000000000000000 * 10000000000000000000 => !overflow
            -99999999999999999999999999999999999999 + 1 => -99999999999999999999999999999999999998
            1.5 + '0.001' => 1.501
            -(1.5) => -1.5
            """
        )
    }

    @Test func `doubles fail on overflow and order NaN last`() {
        ExpressionCases.check(
            """
            0.1e0 + 0.2e0 => 0.30000000000000004
            1e308 * 10 => !overflow
            1e0 / 0 => !division-by-zero
            0e0 / 0 => !division-by-zero
            'Infinity'::double + 1 => Infinity
            'Infinity'::double - 'Infinity'::double => NaN
            5.5e0 % 2 => 1.5
            'NaN'::double = 'NaN'::double => true
            'NaN'::double > 'Infinity'::double => true
            'NaN'::double < 'NaN'::double => false
            1e0 >= 'NaN'::double => false
            0e0 = '-0'::double => true
            '-0'::double IN (0e0, 1e0) => true
            'NaN'::double IN ('NaN', 1e0) => true
            """
        )
    }

    @Test func `conditions use three-valued logic`() {
        ExpressionCases.check(
            """
            true AND NULL => NULL
            NULL AND false => false
            NULL OR true => true
            false OR NULL OR false => NULL
            NOT NULL::boolean => NULL
            NULL = NULL => NULL
            NULL IS NOT DISTINCT FROM NULL => true
            0 IS NOT DISTINCT FROM NULL => false
            1 IN (2, NULL) => NULL
            1 IN (1, NULL) => true
            0 NOT IN (2, 3) => true
            NULL IN (0, 1) => NULL
            2 IN (1.5, 2.0) => true
            2 IN (1.5, 2.5) => false
            7 IN (1, 2, 3, 4, 5, 6, 7, 8, 9, 10) => true
            'a long text of 22 bytes' IN ('a long text of 22 byteZ', 'a long Text of 22 bytes') => false
            'a long text of 22 bytes' IN ('a', 'a long text of 22 bytes') => true
            'abcd' < 'abcde' AND 'B' < 'a' AND 'z' < 'é' AND '' < 'a' AND 'ab' < 'ba' => true
            0.12 > -123456.1 => true
            1.01 = '1.005' => false
            9007199254740993 = 9007199254740992.0 => false
            1 = 'a'::date => !invalid-cast
            1 = DATE '2020-01-01' => !type-mismatch
            false AND 1 / 0 = 1 => false
            CASE WHEN 1 = 2 THEN 42 / 0 END => NULL
            CASE WHEN false THEN 1 WHEN NULL THEN 2 ELSE 2.5 END => 2.5
            CASE WHEN true THEN 1 ELSE 'x'::json END => !invalid-cast
            coalesce(NULL, 1, 1 / 0) => 1
            coalesce(NULL, NULL) => NULL
            nullif(1, 1) => NULL
            nullif('a', NULL) => a
            1 / nullif(0, 0) => NULL
            ifnull(NULL, 'b') || if(1 < 2, 'c', 'd') => bc
            greatest(1, NULL, 2.5) => 2.5
            least(NULL, 'b', 'a') => a
            """
        )
    }

    @Test func `casts round as in PostgreSQL`() {
        ExpressionCases.check(
            #"""
            2.5::integer => 3
            (-2.5)::integer => -3
            2.5e0::integer => 2
            3.5e0::bigint => 4
            'NaN'::double::integer => !invalid-cast
            1e19::bigint => !invalid-cast
            2147483648::integer => !invalid-cast
            TRY_CAST(2147483648 AS integer) => NULL
            TRY_CAST('x' AS integer) => NULL
            33.846::decimal(5,0) => 34
            9.99::decimal(1,0) => !invalid-cast
            '9.99'::decimal(1,0) => !invalid-cast
            9.99::decimal(2,1) => !invalid-cast
            2.55e0::decimal(18,2) => 2.55
            1.005e0::decimal(5,2) => 1.01
            1e20::decimal(38,2) => 100000000000000000000.00
            1e20::decimal(18,2) => !invalid-cast
            123456789012345678::decimal(38,10) => 123456789012345678.0000000000
            12345678901234567890.123::double => 1.2345678901234567e+19
            0.1::double => 0.1
            true::integer + 2::boolean::integer => 2
            '2020-01-01 23:59:59'::date => 2020-01-01
            TIMESTAMP '1969-12-31 23:00:00'::date => 1969-12-31
            TIMESTAMP '1969-12-31 23:00:00'::time => 23:00:00
            DATE '2020-01-01'::timestamptz => 2020-01-01 00:00:00+00
            DATE '400000-01-01'::timestamp => !invalid-cast
            DATE '2020-01-01'::integer => !type-mismatch
            '"12"'::json::integer => 12
            '1.5'::json::integer => 2
            'null'::json::double => NULL
            '[1]'::json::integer => !invalid-cast
            '"2020-01-01"'::json::date => 2020-01-01
            """#
        )
    }

    @Test func `dates, timestamps and intervals add and subtract`() {
        ExpressionCases.check(
            """
            DATE '1998-12-01' - INTERVAL '90' DAY => 1998-09-02 00:00:00
            DATE '2020-01-31' + INTERVAL '1 month' => 2020-02-29 00:00:00
            DATE '2020-02-29' - INTERVAL '1 year 1 day' => 2019-02-27 00:00:00
            1 + DATE '2020-02-28' => 2020-02-29
            DATE '2020-03-01' - DATE '2019-03-01' => 366
            DATE '2020-03-01' - '2020-02-01' => 29
            DATE '2020-03-01' + 2147483647 => !overflow
            DATE '2020-03-01' + TIME '10:00' => 2020-03-01 10:00:00
            DATE '2020-03-01' + DATE '2020-03-01' => !type-mismatch
            TIMESTAMP '2020-01-03 01:00' - TIMESTAMP '2020-01-01 00:00' => 2 days 01:00:00
            TIMESTAMP '2020-01-03 01:00' + '1 hour' => 2020-01-03 02:00:00
            TIMESTAMP '290000-01-01' + INTERVAL '100000 years' => !overflow
            TIME '23:00' + INTERVAL '2 hours' => 01:00:00
            INTERVAL '1 month' - INTERVAL '1 day' => 1 mon -1 days
            INTERVAL '1 month' * 1.5 => 1 mon 15 days
            2 * INTERVAL '1 day 1 hour' => 2 days 02:00:00
            INTERVAL '1 day' / 3 => 08:00:00
            INTERVAL '1 day' / 0 => !division-by-zero
            -INTERVAL '1 day 1 hour' => -1 days -01:00:00
            INTERVAL '1 month' = INTERVAL '30 days' => true
            INTERVAL '24 hours' IN (INTERVAL '1 day', INTERVAL '2 days') => true
            INTERVAL '25 hours' > INTERVAL '1 day' => true
            DATE '2020-01-01' < TIMESTAMP '2020-01-01 00:00:01' => true
            """
        )
    }
}
