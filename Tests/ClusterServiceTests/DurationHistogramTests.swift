import Testing

@testable import ClusterService

@Suite struct DurationHistogramTests {
    @Test func `each bucket counts the durations up to its bound, and the last counts all`() {
        var histogram = DurationHistogram()
        for duration in [Duration.zero, .microseconds(250), .milliseconds(1), .microseconds(1_001), .seconds(60)] {
            histogram.add(duration)
        }
        let counts = Dictionary(uniqueKeysWithValues: histogram.cumulative)

        #expect(
            ["0.0001", "0.00025", "0.0005", "0.001", "0.002", "4.0", "+Inf"].map { counts[$0] } == [
                1, 2, 2, 3, 4, 4, 5,
            ]
        )
        #expect(histogram.count == 5)
        #expect(histogram.sum == .microseconds(60_002_251))
    }

    @Test func `the metrics have a line for each bucket, the sum in seconds and the count`() {
        var histogram = DurationHistogram()
        histogram.add(.milliseconds(1_500))
        var metrics = NodeMetrics()

        metrics.add("write_seconds", "Of the disk.", [(#"group="a""#, histogram)])

        let lines = metrics.text.split(separator: "\n")
        #expect(lines.prefix(2) == ["# HELP weir_write_seconds Of the disk.", "# TYPE weir_write_seconds histogram"])
        #expect(lines.contains(#"weir_write_seconds_bucket{group="a",le="1.0"} 0"#))
        #expect(lines.contains(#"weir_write_seconds_bucket{group="a",le="2.0"} 1"#))
        #expect(
            lines.suffix(3) == [
                #"weir_write_seconds_bucket{group="a",le="+Inf"} 1"#, #"weir_write_seconds_sum{group="a"} 1.5"#,
                #"weir_write_seconds_count{group="a"} 1"#,
            ]
        )
    }
}
