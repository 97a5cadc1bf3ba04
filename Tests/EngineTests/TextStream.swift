import FluentSyntax
import JobPlan
import Testing

@testable import Engine

/// Streams over JSON lines, compiled from source.
///
/// `ts` is the event time, records may be 100 ms out of order, and failing records are skipped.
enum TextStream {
    /// Compiles a stream with the given window form.
    ///
    /// Without kernels, the machine runs every function.
    static func compiled(_ window: String, kernelsEnabled: Bool = true) throws -> CompiledStream {
        let text = """
            (define-stream-processor events :source (distributed-files "in") :sink (distributed-path "out")
              :time (lambda (event) (get event :ts)) :watermark (bounded-out-of-orderness 100) :on-error 'skip
              \(window))
            """
        let program = try #require(Frontend.check(SourceFile(name: "events.fl", text: text)).program)
        let form = try #require(program.forms.last)
        let job = try #require(Self.job(of: form))
        var values: [String: Constant] = [:]
        for option in job.options { values[option.name] = Self.constant(option.value) }
        let definition = try StreamDefinition(form: job, values: values, range: form.range)
        return try CompiledStream(
            StreamPlan(definition, options: PlanOptions(parallelism: 1)),
            parallelism: 1,
            memoryBytes: 64 << 20,
            outOfOrdernessBound: 0,
            kernelsEnabled: kernelsEnabled,
            limits: MachineLimits()
        )
    }

    private static func constant(_ expression: Expression) -> Constant {
        switch expression.kind {
        case .constant(let constant): return constant
        case .lambda(let lambda): return .function(Closure(lambda: lambda, captured: [], globals: [:]))
        case .connector(let name, let arguments, let options):
            let call = ConnectorCall(
                name: name,
                arguments: arguments.map(Self.constant),
                options: options.map { ConnectorOption(name: $0.name, value: Self.constant($0.value)) },
                range: expression.range
            )
            return .connector(call)
        default: preconditionFailure("the options above are literals")
        }
    }

    private static func job(of form: Expression) -> JobForm? {
        guard case .defineJob(let job) = form.kind else { return nil }
        return job
    }
}
