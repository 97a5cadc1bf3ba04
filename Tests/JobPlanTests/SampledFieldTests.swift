import FluentSyntax
import Testing

@testable import JobPlan

/// The field warnings that the checker derives from sampled records.
@Suite struct SampledFieldTests {
    /// A sampler that returns one fixed record shape for `in/a.json`.
    private struct Sampler: RecordSampling {
        static let order: FieldShape = .fields([
            "id": .number, "code": .text, "user_id": .number, "note": .missing,
            "user": .fields(["name": .text, "age": .number]),
            "items": .elements(.fields(["price": .number, "sku": .text])), "tags": .elements(.text),
        ])

        func sample(_ source: ConnectorCall, _ format: RecordFormat) -> RecordSample? {
            guard format == .json, source.arguments == [.string(Array("in/a.json".utf8))] else { return nil }
            return RecordSample(resource: "in/a.json", shape: Self.order)
        }
    }

    private static func found(_ map: String, input: String = "\"in/a.json\"") throws -> [Diagnostic] {
        let text = """
            (define folder "in/")
            (define-mapreduce job
              :input (distributed-files \(input) :format 'json)
              :output (distributed-path "out")
              :map (lambda (order) \(map)))
            """
        let checked = Frontend.check(SourceFile(name: "job.fl", text: text))
        let program = try #require(checked.program, "\(checked.diagnostics)")
        return program.mistakenFields(sampling: Sampler(), parameters: ["month": "a"])
    }

    @Test(arguments: [
        ("(emit (get order :idd) 1)", "a field 'idd'", "did you mean 'id'?"),
        ("(emit (get order :user-id) 1)", "a field 'user-id'", "did you mean 'user_id'?"),
        ("(emit (get (get order :user) :Name) 1)", "a field 'Name' in 'user'", "did you mean 'name'?"),
        ("(emit (get-in order [:user :nmae]) 1)", "a field 'nmae' in 'user'", "did you mean 'name'?"),
        ("(let ((user (:user order))) (emit (:agee user) 1))", "a field 'agee'", "did you mean 'age'?"),
        ("(for (item (get order :items)) (emit (get item :prize) 1))", "a field 'prize'", "did you mean 'price'?"),
        ("(emit (get order :country) 1)", "a field 'country'", "If the field is optional"),
    ])
    func `a field that no record has is reported with the nearest name`(
        map: String,
        message: String,
        help: String
    ) throws {
        let found = try Self.found(map)

        #expect(found.map(\.code) == ["unknown-field"])
        #expect(found.first?.message.contains(message) == true, "\(found)")
        #expect(found.first?.help.contains(help) == true, "\(found)")
    }

    @Test(arguments: [
        ("(when (= (get order :code) 7) (emit 1 1))", "text-as-number"),
        ("(when (> (get order :code) 7) (emit 1 1))", "text-as-number"),
        ("(when (= (get order :id) \"7\") (emit 1 1))", "number-as-text"),
        ("(emit 1 (sum (get order :tags)))", "text-as-number"),
    ])
    func `a string used as a number, or a number used as a string, is reported`(map: String, code: String) throws {
        #expect(try Self.found(map).map(\.code) == [code])
    }

    @Test(arguments: [
        "(emit (get order :country \"none\") (get order :id))",
        "(emit (get order :note) (get-in order [:items 0 :sku]))",
        "(emit (get order :code) (sum (map :price (get order :items))))", "(emit (get (assoc order :x 1) :x) 1)",
        "(when (= (get order :code) \"7\") (emit 1 (+ (get order :id) 1)))",
    ])
    func `existing and optional fields are not reported`(map: String) throws {
        #expect(try Self.found(map).isEmpty)
    }

    @Test func `a field that is read often is reported once`() throws {
        #expect(try Self.found("(emit (get order :idd) (get order :idd))").count == 1)
    }

    @Test(arguments: ["(str folder (param \"month\") \".json\")", "(param \"input\" \"in/a.json\")"])
    func `input paths are resolved through parameters and definitions`(input: String) throws {
        #expect(try Self.found("(emit (get order :idd) 1)", input: input).count == 1)
    }

    @Test func `record shapes are merged`() {
        let first = FieldShape.fields(["a": .text, "b": .missing, "c": .elements(.missing)])
        let second = FieldShape.fields(["a": .number, "b": .number, "c": .elements(.text), "d": .text])

        #expect(
            first.merged(with: second) == .fields(["a": .unknown, "b": .number, "c": .elements(.text), "d": .text])
        )
    }
}
