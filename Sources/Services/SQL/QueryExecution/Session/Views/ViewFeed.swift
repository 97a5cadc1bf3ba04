package import CatalogCore
package import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Platform
internal import StreamFormats
internal import StreamQuery
package import ViewSnapshots

/// One committed checkpoint of a materialized view, as the streams that read it see it.
package struct ViewVersion: Sendable {
    package let rows: ViewSnapshot
    package let fields: [Field]
    package let traits: RowTraits

    /// The watermark of the rows in milliseconds.
    package let watermark: Int64

    package init(_ rows: ViewSnapshot, _ fields: [Field], traits: RowTraits, watermark: Int64) {
        (self.rows, self.fields, self.traits, self.watermark) = (rows, fields, traits, watermark)
    }
}

/// What a stream knows about a materialized view that it reads.
package struct ViewFeedState: Sendable {
    /// The newest checkpoint that has been loaded, and a number that rises whenever it changes.
    package var version: ViewVersion?
    package var number: Int64 = 0

    /// The time of the monotonic clock at which no newer checkpoint had been committed.
    package var confirmedAt: Duration?

    /// The reason why the view may be stale or wrong.
    package var warning: String?
    package var isDropped = false

    package init() {}
}

/// The checkpoints of a materialized view as they are committed.
///
/// Isolation: any thread.
package protocol ViewFeed: Sendable {
    var state: ViewFeedState { get }

    /// Replaces the function that is called when the state has changed.
    func observe(_ wake: @escaping @Sendable () -> Void)

    /// Looks for a newer checkpoint immediately.
    func hurry()
}

extension StreamInputTable {
    /// Creates the table by which a stream reads a materialized view; the feed is nil if the stream is only planned.
    convenience init(view: StoredObject, feed: (any ViewFeed)?, _ formats: StreamFormats) {
        let (fields, traits) = (view.definition.fields, view.definition.traits ?? RowTraits())
        let position = { (name: String) in fields.firstIndex { $0.name == name } }
        var streaming = StreamProperties(name: view.name, isBounded: false)
        (streaming.isView, streaming.changes) = (true, traits.onlyAppends ? .appends : .retractions)
        streaming.primaryKey = traits.key?.compactMap(position) ?? []
        streaming.viewTime = traits.timeColumn.flatMap(position).map { EventTime($0, shift: traits.timeShift) }
        self.init(view: streaming, fields, source: ViewSource(view.name, traits, feed), formats)
    }
}
