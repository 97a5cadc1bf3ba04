package import FluentSyntax

/// A join, query or step of a streaming dataflow that runs on the streaming SQL operators.
package struct DataflowQuery {
    package enum Operation {
        case join(DataflowDefinition.Join)
        case sql(DataflowDefinition.Query)
        case group(DataflowDefinition.Segment)
        case distinct(DataflowDefinition.Key?)
        case top(DataflowDefinition.Top)
        case columns([DataflowDefinition.Column])
        case python(DataflowDefinition.PythonCall)
    }

    package struct Input {
        package let name: String

        /// Whether this input is one of the ``DataflowDefinition/lookups``.
        package let isLookup: Bool
        package let hasTime: Bool
        package let isBounded: Bool
    }

    /// An external stage, which reads either records or the rows of other external stages.
    package struct Stage {
        package enum Feed {
            /// The given values from each record of an input, packed into a list if there are several.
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

    /// The reason why a result is updating rather than append-only, and advice on making it append-only.
    package typealias Updates = (cause: String, help: String)

    /// The stages that compute a query.
    ///
    /// The last stage emits an append-only result. An updating result instead has one final stage for each of
    /// ``DataflowQuery/sinks``, or a single one if there are no sinks. A join emits `[left right]`, unless it is a
    /// semi-join or an anti-join.
    package struct Plan {
        package var stages: [Stage] = []

        /// Whether the results have an event time that is bounded by the watermark.
        package var hasTime = true
        package var updates: Updates?

        package init() {}
    }

    package let flow: String
    package let operation: Operation
    package let inputs: [Input]

    /// The sinks that directly read the result.
    package let sinks: [DataflowDefinition.Sink]

    /// The index that the query's first stage will have in the graph.
    package let firstStage: Int
    package let range: SourceRange
}

extension DataflowDefinition {
    /// The sources and flows that are computed by a batch job before the stream starts.
    ///
    /// These are the files and database tables with neither `:time` nor `:follow`, and the flows that depend only on such sources.
    package var lookups: Set<String> {
        let sources = self.sources.filter {
            $0.call.traits.contains(.lookup) && $0.settings.time == nil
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
