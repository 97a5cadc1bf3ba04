package import FluentSyntax

/// A join, query or step of a stream dataflow that the operators of streaming SQL compute.
package struct DataflowQuery {
    package enum Operation {
        case join(DataflowDefinition.Join)
        case sql(DataflowDefinition.Query)
        case group(DataflowDefinition.Segment)
        case distinct(DataflowDefinition.Key?)
        case top(DataflowDefinition.Top)
        case columns([DataflowDefinition.Column])
    }

    package struct Input {
        package let name: String

        /// Whether the records are one of the ``DataflowDefinition/lookups``.
        package let isLookup: Bool
        package let hasTime: Bool
        package let isBounded: Bool
    }

    /// An external stage, which reads either records or the rows of other external stages.
    package struct Stage {
        package enum Feed {
            /// The given values of the records of an input: one value directly, and several as a list.
            case records(input: Int, values: [RecordValue])
            /// One edge from each of the stages at these positions in the graph.
            case rows([Int])
        }

        let name: String
        let shape: String?
        let feed: Feed

        package init(name: String, shape: String?, feed: Feed) {
            self.name = name
            self.shape = shape
            self.feed = feed
        }
    }

    /// The reason why a result updates, and the way to get one that only appends.
    package typealias Updates = (cause: String, help: String)

    /// The stages of a query, of which the last emits the records of a result that only appends.
    ///
    /// If the result updates, the last stages are one for each of ``DataflowQuery/sinks``, and at least one. A join
    /// that has a function emits lists of the left and the right record.
    package struct Plan {
        package var stages: [Stage] = []

        /// Whether the results have an event time that the watermark bounds.
        package var hasTime = true
        package var updates: Updates?

        package init() {}
    }

    package let flow: String
    package let operation: Operation
    package let inputs: [Input]

    /// The sinks that directly read the result.
    package let sinks: [DataflowDefinition.Sink]

    /// The position in the graph that the first stage will have.
    package let firstStage: Int
    package let range: SourceRange
}

extension DataflowDefinition {
    /// The sources and flows of a stream that a batch job computes before it starts.
    ///
    /// They are the files without `:time` that are not followed, and the flows that read nothing else.
    package var lookups: Set<String> {
        let sources = self.sources.filter {
            $0.call.name == "distributed-files" && $0.call.option("follow") != .boolean(true) && $0.settings.time == nil
        }
        var names = Set(sources.map(\.name))
        for flow in self.flows where flow.head.inputs.allSatisfy(names.contains) {
            if case .join(let join) = flow.head, join.interval != nil { continue }
            let needsStream = flow.steps.contains { step in
                switch step.operation {
                case .records(let segment):
                    segment.window != nil || !segment.processing.stages.isEmpty || !segment.settings.sides.isEmpty
                case .columns(let columns): columns.contains(where: \.isEventTime)
                default: false
                }
            }
            if !needsStream { names.insert(flow.name) }
        }
        return names
    }
}
