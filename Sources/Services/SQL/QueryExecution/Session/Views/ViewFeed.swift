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

    /// The table that the rows belong to, if they are those of a capture.
    package var part: CapturedRows?

    package init(_ rows: ViewSnapshot, _ fields: [Field], traits: RowTraits, watermark: Int64) {
        (self.rows, self.fields, self.traits, self.watermark) = (rows, fields, traits, watermark)
    }

    package func isSame(as other: ViewVersion) -> Bool {
        self.rows.runs.elementsEqual(other.rows.runs, by: ===)
            && (self.fields, self.traits, self.watermark) == (other.fields, other.traits, other.watermark)
    }
}

/// What a stream knows about a materialized view that it reads.
package struct ViewFeedState: Sendable {
    /// The newest checkpoint that has been loaded, with one entry for each table of a capture.
    package var versions: [ViewVersion] = []

    /// A number that rises whenever the checkpoint changes, and that is 0 until one has been loaded.
    package var number: Int64 = 0

    /// The time of the monotonic clock at which no newer checkpoint had been committed.
    package var confirmedAt: Duration?

    /// The reason why the view may be stale or wrong.
    package var warning: String?
    package var isDropped = false

    /// The error of a row, because of which the newest checkpoint is not passed on.
    package var rowError: String?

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
    /// Creates the table by which a view reads a table of a database from a capture.
    convenience init(capturing base: StreamInputTable, feed: (any ViewFeed)?) {
        let (name, key) = (base.streaming.name, base.streaming.primaryKey.map { base.fields[$0].name })
        let part = CapturedRows(table: name, source: base.sourceSettings.texts.first ?? "", key: key, fields: [])
        self.init(capturing: base, source: ViewSource(name, RowTraits(), feed, part: part))
    }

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
