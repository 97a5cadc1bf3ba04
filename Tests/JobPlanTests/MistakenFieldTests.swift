import FluentSyntax
import Testing

@testable import JobPlan

/// The warnings about field accesses that would otherwise go wrong silently.
@Suite struct MistakenFieldTests {
    private static func program(_ text: String) throws -> Program {
        let checked = Frontend.check(SourceFile(name: "job.fl", text: text))
        return try #require(checked.program, "\(checked.diagnostics)")
    }

    /// Returns the code and source text of each warning for a job over CSV.
    private static func places(_ functions: String, source: String = "(csv :header true)") throws -> [String] {
        let text = """
            (define prices (table (distributed-files "p.csv" :format (csv :header true)) :key :id))
            (define (big row) (> (get row :price) 10))
            (define-mapreduce job
              :input (distributed-files "in" :format \(source))
              :output (distributed-path "out")
              \(functions))
            """
        return try self.program(text).mistakenFields().map { diagnostic in
            let bytes = Array(text.utf8)[diagnostic.range.start..<diagnostic.range.end]
            return "\(diagnostic.code): \(String(decoding: bytes, as: UTF8.self))"
        }
    }

    @Test(arguments: [
        ("(lambda (row) (when (> (get row :price) 10) (emit 1 1)))", "(get row :price)"),
        ("(lambda (row) (when (= 7 (:id row)) (emit 1 1)))", "(:id row)"),
        ("(lambda (row) (emit 1 (+ (get row :n 0) 1)))", "(get row :n 0)"),
        ("(lambda (at row) (let ((n (get row :n))) (emit at (* n 2))))", "n"),
        ("(lambda (row) (match row ({:n n} (emit 1 (inc n)))))", "n"),
    ])
    func `a CSV field that is used as a number is reported`(
        map: String,
        place: String
    ) throws {
        #expect(try Self.places(":map \(map)") == ["text-as-number: \(place)"])
    }

    @Test(arguments: [
        "(lambda (row) (when (> (parse-int (get row :price)) 10) (emit 1 1)))",
        "(lambda (row) (when (= (get row :id) \"7\") (emit 1 1)))",
        "(lambda (row) (when (> (get row :day) \"2024\") (emit 1 (count row))))",
        "(lambda (row) (let ((row (assoc row :n 1))) (emit 1 (+ (get row :n) 1))))",
        "(lambda (row) (let ((n (or (get row :n) 0))) (emit 1 (= n 0))))",
    ])
    func `a parsed number, or a string compared with a string, is not reported`(map: String) throws {
        #expect(try Self.places(":map \(map)").isEmpty)
    }

    @Test(arguments: ["'json", "(csv :header true :types {:n 'int})"])
    func `records whose fields may be numbers are not reported`(format: String) throws {
        let map = "(lambda (row) (when (> (get row :n) 10) (emit 1 1)))"

        #expect(try Self.places(":map \(map)", source: format).isEmpty)
    }

    @Test func `a string that a reduce sums, or a table field used as a number, is reported`() throws {
        let sums = ":map (lambda (row) (emit 1 (get row :n))) :reduce (lambda (key ns) (emit key (sum ns)))"
        let lookup = ":map (lambda (row) (emit 1 (* 2 (get (lookup prices 1) :price))))"

        #expect(try Self.places(sums) == ["text-as-number: ns"])
        #expect(try Self.places(lookup) == ["text-as-number: (get (lookup prices 1) :price)"])
    }

    @Test func `access by name to a record without a header is reported`() throws {
        let map = ":map (lambda (row) (emit (get row :user) (get row 1)))"

        #expect(try Self.places(map, source: "'csv") == ["list-without-names: :user"])
        #expect(try Self.places(map, source: "(csv :header false)") == ["list-without-names: :user"])
        #expect(try Self.places(map).isEmpty)
    }

    @Test func `aggregates and steps of a processor are checked up to the first map`() throws {
        let text = """
            (define-stream-processor sales
              :source (distributed-files "in" :format (csv :header true))
              :sink (stdout)
              :time (lambda (sale) 0)
              (filter (lambda (sale) (< (get sale :cents) 5)))
              STEP
              (window (global-window) (group-by :user (aggregate :all (count) :sum (sum :cents)))))
            """
        let direct = text.replacing("STEP", with: "")
        let mapped = text.replacing("STEP", with: "(map (lambda (sale) {:cents 1}))")

        #expect(try Self.program(direct).mistakenFields().count == 2)
        #expect(try Self.program(mapped).mistakenFields().count == 1)
    }

    @Test(arguments: ["(get event 'user')", "(get event 'user)", "(get-in event [:who 'user'])"])
    func `a symbol used as a field name is reported with a suggestion`(read: String) throws {
        let found = try Self.program("(define (who event) \(read))").symbolsAsFields

        #expect(found.map(\.help) == ["did you mean :user or \"user\"?"])
    }

    @Test(arguments: [
        "(define ages '{ann 7}) (get ages 'ann)", "(get (assoc {} 'ann 1) 'ann)",
        "(define (who event name) (get event (symbol name))) (get {} 'ann)",
    ])
    func `symbols that the program uses as keys are not reported`(text: String) throws {
        #expect(try Self.program(text).symbolsAsFields.isEmpty)
    }
}
