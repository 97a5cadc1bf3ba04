import FluentSyntax
import Testing

@testable import JobPlan

@Suite struct ClockWindowTests {
    private static let day: Int64 = 86_400_000

    @Test(arguments: [
        ("\"1 d\" :zone \"Europe/Berlin\"", ClockWindow(length: .span(day), offset: 0, zone: "Europe/Berlin")),
        ("\"1 d\" :offset \"6 h\" :zone \"UTC\"", ClockWindow(length: .span(day), offset: 21_600_000, zone: "UTC")),
        ("\"1 w\" :zone \"UTC\"", ClockWindow(length: .span(7 * day), offset: 4 * day, zone: "UTC")),
        ("\"1 month\"", ClockWindow(length: .months(1), offset: 0, zone: "UTC")),
        ("\"1 year\" :zone \"Asia/Tokyo\"", ClockWindow(length: .months(12), offset: 0, zone: "Asia/Tokyo")),
    ])
    func `a tumbling window may follow the calendar of a time zone`(call: String, window: ClockWindow) throws {
        #expect(try Self.job(call).stream().window == .clock(window))
    }

    @Test(arguments: [("\"7 d\" \"1 d\"", day, Int64(0), 7 as Int64), ("\"4 w\" \"1 w\"", 7 * day, 4 * day, 4)])
    func `a sliding window may follow the calendar of a time zone`(
        spans: String,
        slide: Int64,
        offset: Int64,
        count: Int64
    ) throws {
        let job = try JobText(Self.text("(sliding-window \(spans) :zone \"Europe/Berlin\")"))

        let window = ClockWindow(length: .span(slide), offset: offset, zone: "Europe/Berlin", count: count)
        #expect(try job.stream().window == .clock(window))
    }

    @Test(arguments: [("\"7 d\"", Int64(0)), ("\"1 w\"", 4 * day), ("\"2 weeks\" :offset \"1 d\"", 5 * day)])
    func `a window starts on Monday if its size is written in weeks`(call: String, offset: Int64) throws {
        let window = try Self.job(call).stream().window

        guard case .tumbling(_, let found) = window else { throw JobDefinitionError(problems: []) }
        #expect(found == offset)
    }

    @Test(arguments: [
        ("(tumbling-window \"1 d\" :zone 1)", ":zone of tumbling-window needs the name of a time zone"),
        ("(sliding-window \"2 d\" :zone \"UTC\")", "sliding-window requires a slide if :zone is set"),
        ("(sliding-window \"36 h\" \"1 d\" :zone \"UTC\")", "the size of sliding-window must be a multiple"),
        (
            "(tumbling-window \"1 month\" :offset \"28 d\")",
            "the :offset of tumbling-window must be less than the window size"
        ),
        ("(session-window \"1 month\")", "the gap of session-window needs a duration of at most 36525 days"),
        ("(do (parse-time \"\" \"YYYY\") (global-window))", "the pattern \"YYYY\" contains the letter Y"),
        ("(do (format-time 0 \"DD\") (global-window))", "the pattern \"DD\" contains the letter D"),
        ("(do (parse-time \"\" \"hh:mm\") (global-window))", "the pattern \"hh:mm\" contains the 12-hour field 'hh'"),
        (
            "(do (format-time 0 \"yyy\") (global-window))",
            "the pattern \"yyy\" contains yyy, which has the wrong number of letters"
        ),
    ])
    func `invalid windows and time patterns are rejected by the checker`(window: String, message: String) {
        let source = SourceFile(name: "job.fl", text: Self.text(window))

        let messages = Frontend.check(source).diagnostics.map(\.message)

        #expect(messages.contains { $0.hasPrefix(message) }, "\(messages)")
    }

    @Test func `a program lists the time zones that it may use`() throws {
        let text = """
            (define zones {:de "Europe/Berlin" :text "no zone"})
            (format-time 0 "HH:mm" "Asia/Tokyo")
            (format-time 0 :zone (get zones (param "land")))
            """

        let names = try #require(Frontend.check(SourceFile(name: "zones.fl", text: text)).program).timeZoneNames

        #expect(names.written.map(\.name) == ["Asia/Tokyo"])
        #expect(names.areComputed)
        #expect(names.candidates == ["Asia/Tokyo", "Europe/Berlin"])
    }

    private static func job(_ window: String) throws -> JobText {
        try JobText(Self.text("(tumbling-window \(window))"))
    }

    private static func text(_ window: String) -> String {
        """
        (define-streaming-job job
          :input (kafka-topic "in")
          :output (kafka-topic "out")
          :window \(window)
          :map (lambda (record) (emit 1 1)))
        """
    }
}
