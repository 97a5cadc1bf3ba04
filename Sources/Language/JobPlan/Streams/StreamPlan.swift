package import FluentSyntax

/// A stream job, ready for the engine.
package struct StreamPlan: Sendable {
    package let definition: StreamDefinition

    /// The decode step.
    ///
    /// If fields are projected, those of the map function come first, followed by those of the time function.
    package let decode: DecodeStep

    /// The map function after inlining and constant folding.
    ///
    /// It takes fields if ``decode`` projects them.
    ///
    /// It emits a key and ``columnCount`` values, as ``StreamDefinition/map`` does.
    package let map: MapFunction

    /// The number of values that the map function emits with the key.
    ///
    /// If ``reduce`` consists of aggregates, these are their inputs.
    package let columnCount: Int

    /// The event time function.
    ///
    /// If ``decode`` projects fields, it takes the last ``TimeFunction/fieldCount`` of them.
    package let time: TimeFunction?

    /// The stages after the map function, with their functions inlined.
    package let stages: [StreamStage]

    /// The reduce function, converted to aggregates if they were recognised, or nil if there is no window.
    package let reduce: WindowReduce?

    /// The record of the optimisation passes.
    package let rewrites: [Rewrite]

    /// The diagnostic probes for the map function and then for the map of each stage.
    package internal(set) var probes: [StepProbe] = []

    /// A hash of each parameter and definition on which the keys and values of a stateful operator depend, by operator.
    package internal(set) var fingerprints: [String: [String: UInt64]] = [:]

    package init(
        definition: StreamDefinition,
        decode: DecodeStep,
        map: (function: MapFunction, columnCount: Int),
        time: TimeFunction?,
        stages: [StreamStage] = [],
        reduce: WindowReduce?,
        rewrites: [Rewrite]
    ) {
        self.definition = definition
        self.decode = decode
        self.map = map.function
        self.columnCount = map.columnCount
        self.time = time
        self.stages = stages
        self.reduce = reduce
        self.rewrites = rewrites
    }
}

/// The `:time` of a stream.
package struct TimeFunction: Sendable {
    /// The function with one parameter per field, or nil if it needs the whole record.
    package let overFields: Closure?

    /// The number of parameters of ``overFields``.
    package let fieldCount: Int

    /// The function of the whole record, which also accepts records that are not maps.
    package let whole: Closure

    package init(overFields: Closure?, fieldCount: Int, whole: Closure) {
        self.overFields = overFields
        self.fieldCount = fieldCount
        self.whole = whole
    }
}
