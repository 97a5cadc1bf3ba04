import FluentSyntax
import Testing

@testable import JobPlan

struct JobDefinitionTests {
    private static let functions = ":map (lambda (l) (emit l 1)) :reduce (lambda (k vs) (emit k (sum vs)))"

    private static func make(_ options: String, sink: String = "(stdout)", source: String = "") throws -> JobText {
        try JobText(
            """
            (define count-up count)
            (define words "a b")
            (define-mapreduce job :input (distributed-files "in" \(source)) :output \(sink) \(options))
            """
        )
    }

    @Test func `every option is read`() throws {
        let definition = try Self.make(
            """
            \(Self.functions) :combiner sum :partitions 7 :memory "64MiB" :format 'json
            :on-error (dead-letter (distributed-path "bad"))
            """,
            sink: "(distributed-path \"out\" :format 'csv :separator \";\" :sorted true)"
        ).definition()

        #expect(definition.name == "job")
        #expect(definition.combiner == .builtin(.sum))
        #expect(definition.partitions == 7)
        #expect(definition.memoryBytes == 64 << 20)
        #expect(definition.format == .json)
        #expect(definition.sinkFormat == .csv(CSVDialect(separator: UInt8(ascii: ";"))))
        #expect(definition.isSorted)
        guard case .deadLetter(let sink) = definition.onError else {
            Issue.record("bad records go to a dead letter")
            return
        }
        #expect(sink.name == "distributed-path")
    }

    @Test func `csv is read with the options of the source and written with the names in the program`() throws {
        var written = CSVDialect(hasHeader: true)
        written.emittedNames = EmittedNames(key: "k", values: ["total"])
        var read = CSVDialect(hasHeader: true)
        read.escape = UInt8(ascii: "\\")
        read.comment = UInt8(ascii: "#")
        read.skippedLines = 3
        read.allowsShortRows = true
        read.types = .named(["price": .float])

        let definition = try Self.make(
            Self.functions,
            sink: "(distributed-path \"out\" :format 'csv :header true)",
            source: ":format (csv :header true :escape \"\\\\\" :comment \"#\" :skip 3 :short-rows true "
                + ":types {:price 'float})"
        ).definition()

        #expect(definition.format == .csv(read))
        #expect(definition.sinkFormat == .csv(written))
    }

    @Test(arguments: [":skip -1", ":escape \"ab\"", ":types {:a 'date}", ":types 'all", ":types {:a 'float}"])
    func `an option that makes no sense for csv is refused`(option: String) throws {
        let problems = try Self.make(Self.functions, source: ":format 'csv \(option)").problems()

        #expect(problems.map(\.code) == ["option-value"], "\(problems)")
    }

    @Test func `:sorted is refused for a job without a reduce`() throws {
        let sink = "(distributed-path \"out\" :sorted true)"

        let problems = try Self.make(":map (lambda (l) (emit l 1))", sink: sink).problems()

        #expect(problems.map(\.code) == ["option-value"])
        #expect(problems.first?.message.contains("only the output of :reduce can be sorted") == true)
        #expect(try Self.make(Self.functions, sink: sink).problems().isEmpty)
    }

    @Test func `omitted options get their defaults`() throws {
        let definition = try Self.make(Self.functions).definition()

        #expect(definition.partitions == nil)
        #expect(definition.memoryBytes == nil)
        #expect(definition.format == .text)
        #expect(definition.sinkFormat == .text)
        #expect(definition.onError == .fail)
        #expect(!definition.isSorted)
    }

    @Test func `a builtin may be a job's function`() throws {
        let definition = try Self.make(":map emit :reduce emit").definition()

        #expect(ExpressionPrinter().text(definition.map.lambda) == "(lambda (key value) (emit key value))")
    }

    @Test func `the format of the source overrides that of the job`() throws {
        let definition = try Self.make("\(Self.functions) :format 'text", source: ":format 'json").definition()

        #expect(definition.format == .json)
    }

    @Test(arguments: [
        (":combiner count-up", "combiner-not-repeatable"),
        (":partitions 65537", "option-value"),
        (":memory (str 1 \"MiB\")", "option-value"),
        (":memory words", "option-value"),
        (":on-error words", "option-value"),
        (":format words", "option-value"),
        (":partitions words", "option-value"),
        (":combiner words", "option-type"),
    ])
    func `an invalid value is reported at the expression that computed it`(option: String, code: String) throws {
        let job = try Self.make("\(Self.functions) \(option)")

        let problems = job.problems()

        #expect(problems.map(\.code) == [code])
        let start = try #require(problems.first?.range.start)
        #expect(job.source.bytes[start...].starts(with: option.split(separator: " ")[1].utf8))
    }

    @Test func `count as a combiner is refused with the reason`() throws {
        let problems = try Self.make("\(Self.functions) :combiner count-up").problems()

        #expect(
            problems.first?.message
                == "count cannot be a combiner: a combiner may run zero or more times, including on its own results, and "
                + "applying count to partial results gives a wrong result"
        )
    }

    @Test func `all problems are reported together`() throws {
        let problems = try Self.make("\(Self.functions) :memory words :partitions words", source: ":sorted words")
            .problems()

        #expect(problems.count >= 2)
    }

    @Test func `a combiner without reduce is refused`() throws {
        let problems = try Self.make(":map (lambda (l) (emit l 1)) :combiner sum").problems()

        #expect(problems.map(\.code) == ["combiner-without-reduce"])
    }

    private static let sizes: [(String, Int64)] = [
        ("512MiB", 536_870_912), ("2GiB", 2_147_483_648), ("1.5 GiB", 1_610_612_736), ("16384KiB", 16_777_216),
        ("100000000", 100_000_000), ("64MB", 64_000_000), ("512mb", 512_000_000), ("512M", 536_870_912),
        ("512Mi", 536_870_912), ("1g", 1_073_741_824), ("512 MiB", 536_870_912), ("1.255MiB", 1_315_962),
        ("0.125 GiB", 134_217_728), ("2 bytes", 2),
    ]

    @Test(arguments: Self.sizes)
    func `valid sizes are parsed`(text: String, bytes: Int64) {
        #expect(MemorySize.bytes(of: text) == bytes)
    }

    @Test(arguments: [
        (Int64(0), "0 B"), (1_023, "1023 B"), (16 << 20, "16 MiB"), (7_158_278, "6.83 MiB"), (1_500_000_000, "1.4 GiB"),
        (10_485_759, "10 MiB"), (123_456_789, "118 MiB"), (1 << 40, "1 TiB"), (50_000, "48.8 KiB"),
    ])
    func `sizes are shown with three digits`(bytes: Int64, text: String) {
        #expect(MemorySize.roundedText(of: bytes) == text)
    }

    @Test(arguments: [
        "", "MiB", "-1MiB", "1.2.3GiB", "12 parsecs", "64 megs", "5 5", "1,5GiB", "1e9", "99999999999GiB", "0.5B",
    ])
    func `an invalid size is refused`(text: String) {
        #expect(MemorySize.bytes(of: text) == nil)
    }
}
