/// A top-level form that defines a job, an actor or another named object: `(define-… name option…)`.
///
/// Each form has an enum case and a table row in this file, as well as a function that lowers it.
enum DefiningForm: String, CaseIterable {
    case mapReduce = "define-mapreduce"
    case streamingJob = "define-streaming-job"
    case streamProcessor = "define-stream-processor"
    case dataflow = "define-dataflow"
    case raftNode = "define-raft-node"
    case distributedActor = "define-distributed-actor"
    case invariant = "define-invariant"
    case supervisor = "define-supervisor"
    case service = "define-service"
    case healthCheck = "define-health-check"
    case circuitBreaker = "define-circuit-breaker"

    /// One row of the table of defining forms.
    struct Definition {
        /// The syntax that follows the name, for error messages.
        let operands: String

        /// The kind of object that the form defines.
        let role: GlobalTable.Role

        /// A function that records the declarations that other forms depend on.
        ///
        /// It runs before any form is lowered.
        let declare: ((inout ActorTable, [SyntaxNode]) -> Void)?
        let lower: (inout Lowering, [SyntaxNode], SourceRange) -> Expression
    }

    var usage: String { "(\(self.rawValue) name \(self.definition.operands))" }

    var definition: Definition {
        switch self {
        case .mapReduce: self.job(.mapReduce, ":input … :output … :map … :reduce …")
        case .streamingJob: self.job(.streamingJob, ":input … :output … :window … :map … :reduce …")
        case .streamProcessor:
            self.job(.streamProcessor, ":source … :sink … (filter …)… (map …)… (window … (group-by … (aggregate …)))")
        case .dataflow:
            Definition(
                operands: "(source NAME SOURCE)… (flow NAME INPUT STEP…)… (sink NAME SINK)…",
                role: .job,
                declare: nil,
                lower: { $0.lowerDataflow($1, range: $2) }
            )
        case .raftNode:
            Definition(
                operands: ":election-timeout 150 :heartbeat-interval 50",
                role: .value,
                declare: nil,
                lower: { $0.lowerRaftNode($1, range: $2) }
            )
        case .distributedActor:
            Definition(
                operands: ":state value (receive ((message argument…) body…)…)",
                role: .actor,
                declare: { $0.collect($1) },
                lower: { $0.lowerActor($1, range: $2) }
            )
        case .invariant:
            Definition(
                operands: "(lambda () condition)",
                role: .value,
                declare: nil,
                lower: { $0.lowerInvariant($1, range: $2) }
            )
        case .supervisor:
            Definition(
                operands: ":strategy 'one-for-one (on-failure (lambda (actor error) 'restart))",
                role: .actor,
                declare: { $0.collect(supervisor: $1) },
                lower: { $0.lowerSupervisor($1, range: $2) }
            )
        case .service:
            self.value(":port 8080 :endpoints [(GET \"/path\" handler)…] :operations {:name function…}") {
                $0.lowerService($1, range: $2)
            }
        case .healthCheck:
            self.value(":interval 5000 :timeout 1000 (lambda () condition)") { $0.lowerHealthCheck($1, range: $2) }
        case .circuitBreaker:
            self.value(":failure-threshold 5 :success-threshold 2 :timeout 30000 :half-open-after 60000") {
                $0.lowerCircuitBreaker($1, range: $2)
            }
        }
    }

    private func value(
        _ operands: String,
        lower: @escaping (inout Lowering, [SyntaxNode], SourceRange) -> Expression
    ) -> Definition {
        Definition(operands: operands, role: .value, declare: nil, lower: lower)
    }

    private func job(_ kind: JobForm.Kind, _ operands: String) -> Definition {
        Definition(operands: operands, role: .job, declare: nil, lower: { $0.lowerJob(self, kind, $1, range: $2) })
    }
}
