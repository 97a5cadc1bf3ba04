import CoreTypes
import FluentSyntax
import Testing
import WireFormat

@testable import JobPlan

@Suite struct OptionValuesTests {
    /// A program whose job captures values that are known only at run time.
    private static let source = SourceFile(
        name: "job.fl",
        text: """
            (define scale (lambda (factor) (lambda (x) (* x factor))))
            (define-mapreduce job
              :input (distributed-files "in" :format 'csv)
              :output (distributed-path "out")
              :map (lambda (line) (for (word (split line " ")) (emit word 1)))
              :combiner sum
              :reduce (lambda (word counts) (emit word (sum counts))))
            """
    )

    private static func values(in program: Program) throws -> [String: Constant] {
        var values: [String: Constant] = [:]
        for form in program.forms {
            guard case .defineJob(let job) = form.kind else { continue }
            for option in job.options {
                guard case .lambda(let lambda) = option.value.kind else { continue }
                let captured: [Constant] = lambda.captured.map { _ in .integer(3) }
                values[option.name] = .function(
                    Closure(lambda: lambda, captured: captured, globals: ["now": .integer(1_700_000_000_000)])
                )
            }
        }
        values["combiner"] = .builtin(.sum)
        values["format"] = .map([ConstantEntry(.keyword("a"), .list([.nil, .boolean(true), .float(-0.5)]))])
        values["partitions"] = .set([.string([0, 255]), .symbol("x"), .regex("a+")])
        let range = SourceRange(start: 1, end: 2)
        let option = ConnectorOption(name: "format", value: .symbol("csv"))
        values["input"] = .connector(
            ConnectorCall(name: "distributed-files", arguments: [.string([97])], options: [option], range: range)
        )
        return values
    }

    @Test func `options round-trip between processes that have the same source`() throws {
        let here = try #require(Frontend.check(Self.source).program)
        let there = try #require(Frontend.check(Self.source).program)
        let values = try Self.values(in: here)

        let bytes = try OptionValues(LambdaIndex(here)).encode(values)
        let read = try OptionValues(LambdaIndex(there)).decode(bytes)

        #expect(read == values)
        guard case .function(let map) = read["map"] else { throw MessageError.nestedTooDeeply }
        #expect(map.globals == ["now": .integer(1_700_000_000_000)])
        #expect(map.lambda.parameters.map(\.name) == ["line"])
    }

    @Test func `a function of another program is refused`() throws {
        let here = try #require(Frontend.check(Self.source).program)
        let other = try #require(Frontend.check(SourceFile(name: "b.fl", text: "(define x 1)")).program)
        let bytes = try OptionValues(LambdaIndex(here)).encode(Self.values(in: here))

        #expect(throws: MessageError.self) { try OptionValues(LambdaIndex(other)).decode(bytes) }
    }

    @Test(arguments: 0..<UInt64(20))
    func `damaged bytes are refused or decode to other values, and never trap`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let program = try #require(Frontend.check(Self.source).program)
        let codec = OptionValues(LambdaIndex(program))
        let right = try codec.encode(Self.values(in: program))

        for _ in 0..<300 {
            var bytes = right
            for _ in 0..<random.next(in: 1..<4) {
                bytes[random.next(in: 0..<bytes.count)] = UInt8(random.next(in: 0..<256))
            }
            if random.chance(percent: 30) { bytes.removeLast(random.next(in: 1..<bytes.count)) }
            if let values = try? codec.decode(bytes) { #expect(throws: Never.self) { try codec.encode(values) } }
        }
    }

    @Test func `values that are nested too deeply are refused`() throws {
        let program = try #require(Frontend.check(Self.source).program)
        var writer = MessageWriter()
        writer.write(UInt32(1))
        writer.write("map")
        for _ in 0..<100_000 {
            writer.write(UInt8(8))
            writer.write(UInt32(1))
        }

        #expect(throws: MessageError.nestedTooDeeply) { try OptionValues(LambdaIndex(program)).decode(writer.bytes) }
    }
}
