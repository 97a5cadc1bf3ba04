import CoreTypes
import Engine
import FluentSyntax
import JobPlan
import WireFormat

/// The result of checking the combiner of one job.
struct CombinerReport: Sendable {
    enum Outcome: Sendable {
        /// The job has no combiner.
        case absent
        /// The combiner is a builtin that the reduce function only repeats, so it needs no testing.
        case known(Builtin)
        /// The combiner is `first` or `last`, which is correct only if it does not matter which value is kept.
        case arbitrary(Builtin)
        case tried(CombinerVerdict)
    }

    let job: String

    /// The source range of the combiner, or of the job if it has none.
    let range: SourceRange
    let outcome: Outcome
    let seed: UInt64

    private var counterexample: CombinerCounterexample? {
        guard case .tried(let verdict) = self.outcome else { return nil }
        return verdict.counterexample
    }

    /// The error that reports the counter-example, if one was found.
    var diagnostic: Diagnostic? {
        guard let found = self.counterexample else { return nil }
        return Diagnostic(
            .error,
            "combiner-law",
            "the combiner of \(self.job) can change the job's result: \(found.text)",
            help: "a combiner may run any number of times, including zero, and may be applied to its own results; "
                + "--seed \(self.seed) repeats this search",
            at: self.range
        )
    }

    /// Additional information for the user, or nil if the diagnostic is sufficient.
    var note: String? {
        switch self.outcome {
        case .absent: return "job \(self.job) has no combiner"
        case .known(let builtin): return "job \(self.job): the combiner \(builtin.name) is known to be correct"
        case .arbitrary(let builtin):
            return "job \(self.job): the combiner \(builtin.name) keeps only the value that arrives \(builtin.name); "
                + "this is correct if it does not matter which value is kept"
        case .tried(let verdict):
            guard verdict.counterexample == nil else { return nil }
            guard !verdict.shapes.isEmpty else { return self.note(of: verdict.refused) }
            let unreduced =
                verdict.triesReduce ? "" : "; its reduce function rejects all of these samples and was not tested"
            return "job \(self.job): no counter-example to its combiner among "
                + "\(Quantity.exact(Int64(verdict.sampleCount))) samples of \(verdict.shapes.joined(separator: ", ")) "
                + "(seed \(self.seed); floats are compared to nine digits)\(unreduced)"
        }
    }

    private func note(of refused: [RefusedShape]) -> String {
        let tries = refused.map { "\n  \($0.name): \($0.failure.code.message(evaluating: "the combiner"))" }.joined()
        return "job \(self.job): its combiner was not tested, because the shape of the values that the map emits is "
            + "unknown and the combiner rejects all generated values:\(tries)\nhelp: emit a value whose shape is "
            + "visible in :map, such as (emit key [(parse-int a) 1]), or compare with a run without :combiner"
    }

    func json(_ source: SourceFile) -> JSONValue {
        let start = source.location(of: self.range.start)
        var members: [JSONValue.Member] = [
            .init("file", .string(source.fileName(at: self.range.start))),
            .init("line", .integer(Int64(start.line))),
            .init("column", .integer(Int64(start.column))),
            .init("job", .string(self.job)),
            .init("verdict", .string(self.verdictName)),
        ]
        guard case .tried(let verdict) = self.outcome else { return .object(members) }
        let found = verdict.counterexample
        members += [
            .init("seed", .integer(Int64(bitPattern: self.seed))),
            .init("samples", .integer(Int64(verdict.sampleCount))),
            .init("values", .array(verdict.shapes.map { .string($0) })),
            .init("refusedValues", .array(verdict.refused.map(Self.object))),
            .init("triesReduce", .boolean(verdict.triesReduce)),
            .init("law", .text(found?.law.rawValue)),
            .init("first", .texts(found?.first)),
            .init("second", .texts(found?.second)),
            .init("combinesSecond", found.map { .boolean($0.combinesSecond) } ?? .null),
            .init("expected", .text(found?.expected?.sourceText)),
            .init("found", .text(found?.found?.sourceText)),
            .init("failure", .text(found?.failure?.code.message(evaluating: "the combiner"))),
        ]
        return .object(members)
    }

    private static func object(_ shape: RefusedShape) -> JSONValue {
        let failure = shape.failure.code.message(evaluating: "the combiner")
        return .object([.init("values", .string(shape.name)), .init("failure", .string(failure))])
    }

    private var verdictName: String {
        switch self.outcome {
        case .absent: "absent"
        case .known: "known"
        case .arbitrary: "arbitrary"
        case .tried(let verdict):
            verdict.counterexample != nil ? "refuted" : verdict.shapes.isEmpty ? "untried" : "unrefuted"
        }
    }
}

extension CombinerCounterexample {
    /// A description of the values that were combined and of the differing results.
    fileprivate var text: String {
        let first = Constant.list(self.first).sourceText
        let second = Constant.list(self.second).sourceText
        let all = Constant.list(self.first + self.second).sourceText
        let expected = self.expected?.sourceText ?? "nothing"
        let failure = self.failure?.code.message(evaluating: "the combiner") ?? ""
        let found = self.found?.sourceText ?? (failure.isEmpty ? "nothing" : "an error (\(failure))")
        return switch self.law {
        case .total: "it fails on some of the values \(all), which reduce accepts: \(failure)"
        case .order: "it returns \(expected) for \(all), but \(found) for the same values in another order"
        case .parts: "it returns \(expected) for \(all), but \(found) when \(first) and \(second) are combined first"
        case .again: "it returns \(expected) for \(first), but \(found) when applied to that result"
        case .mixed:
            "it returns \(expected) for \(Constant.list([self.first[0]] + self.second).sourceText), but \(found) when "
                + "\(self.first[0].sourceText) is first combined on its own"
        case .reduce:
            "reduce emits \(expected) for \(all), but \(found) when \(first)"
                + (self.combinesSecond ? " and \(second)" : "") + " are combined first"
        }
    }
}

extension JSONValue {
    /// Returns a JSON array that contains the FluentAI source text of each value.
    fileprivate static func texts(_ constants: [Constant]?) -> JSONValue {
        constants.map { .array($0.map { .string($0.sourceText) }) } ?? .null
    }
}
