package import ConnectorKit
package import Engine

/// The sources, sinks and storage that a stream uses.
package struct StreamEndpoints: Sendable {
    package var sources: StreamSources
    package private(set) var sink: any StreamSink
    package private(set) var alerts: any StreamSink
    package private(set) var late: (any StreamSink)?
    package private(set) var deadLetters: (any StreamSink)?

    /// The side outputs, in the order in which the program defines them.
    package private(set) var sides: [Side]

    /// The sources of the stream's lookup tables, indexed by table number.
    package var tables: [TableSource]

    /// The store for windows that do not fit in memory, or nil to keep them in memory.
    package let spill: (any SpillStore)?

    /// The store for per-key states, timers and windows that do not fit in memory, or nil to keep them in memory.
    package let cold: (any ColdTier)?

    /// The gate that holds back output until all input has been read, or nil if output is not delayed.
    package var hold: OutputHold?

    package struct Side: Sendable {
        package let name: String
        package let sink: any StreamSink

        package init(name: String, sink: any StreamSink) {
            self.name = name
            self.sink = sink
        }
    }

    package init(
        sources: StreamSources,
        sink: any StreamSink,
        alerts: any StreamSink,
        late: (any StreamSink)?,
        deadLetters: (any StreamSink)?,
        sides: [Side] = [],
        tables: [TableSource] = [],
        spill: (any SpillStore)? = nil,
        cold: (any ColdTier)? = nil
    ) {
        self.sources = sources
        self.sink = sink
        self.alerts = alerts
        self.late = late
        self.deadLetters = deadLetters
        self.sides = sides
        self.tables = tables
        self.spill = spill
        self.cold = cold
    }

    /// Returns a copy in which `wrap` has replaced each sink, in the order of ``sinks``.
    package func mappingSinks(
        _ wrap: (any StreamSink, WrittenOutput.Sink) throws(ConnectorError) -> any StreamSink
    ) throws(ConnectorError) -> Self {
        var copy = self
        (copy.sink, copy.alerts) = (try wrap(self.sink, .output), try wrap(self.alerts, .alerts))
        if let late { copy.late = try wrap(late, .late) }
        if let deadLetters { copy.deadLetters = try wrap(deadLetters, .deadLetters) }
        copy.sides = try self.sides.map { side throws(ConnectorError) in
            Side(name: side.name, sink: try wrap(side.sink, .side(side.name)))
        }
        return copy
    }
}
