import FluentSyntax
import Testing

@testable import JobPlan

@Suite struct SilentFunctionTests {
    private static func warnings(_ functions: String, _ definitions: String = "") throws -> [String] {
        let text = """
            \(definitions)
            (define-mapreduce job
              :input (distributed-files "in")
              :output (distributed-path "out")
              \(functions))
            """
        let checked = Frontend.check(SourceFile(name: "job.fl", text: text))
        return try #require(checked.program, "\(checked.diagnostics)").silentFunctions.map(\.message)
    }

    private static let map = "(lambda (line) (emit line 1))"

    @Test func `a reduce that only returns a value is reported, because its job writes nothing`() throws {
        let warnings = try Self.warnings(":map \(Self.map) :reduce (lambda (word counts) (sum counts))")

        #expect(warnings == ["this :reduce never emits, so the job writes nothing"])
    }

    @Test func `a map that never emits is reported`() throws {
        let warnings = try Self.warnings(":map (lambda (line) (length line))")

        #expect(warnings == ["this :map never emits, so it produces no records"])
    }

    @Test(arguments: [
        ("(lambda (word counts) (when (> (sum counts) 5) (emit word 1)))", ""),
        ("(lambda (word counts) (hand-on word))", "(define (hand-on word) (emit word 1))"),
        ("(lambda (word counts) (outer word))", "(define (inner x) (emit x 1)) (define (outer x) (inner x))"),
        ("made", "(define (make n) (lambda (word counts) (emit word n))) (define made (make 3))"),
    ])
    func `a function that emits conditionally or through other functions is not reported`(
        reduce: String,
        text: String
    ) throws {
        #expect(try Self.warnings(":map \(Self.map) :reduce \(reduce)", text).isEmpty)
    }
}
