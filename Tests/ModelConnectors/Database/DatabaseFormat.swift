import Columns
import ConnectorKit
import Foundation
import TableKit

/// The format in which a ``DatabaseReader`` passes rows to SQL.
struct DatabaseFormat: MessageFormat, MessageCodec {
    struct Message: Codable, Sendable {
        let row: [Database.Value]
        let weight: Int64
    }

    static var readOnly: QueryError { QueryError("unsupported", "cannot write to the changes of a table") }

    var names: [String] { ["model-changes"] }
    var options: [OptionDeclaration] { [] }
    var carriesChanges: Bool { true }

    /// A marker that is never sent, but gives a query the same plan as on PostgreSQL.
    var unchangedMarker: [UInt8]? { [0xFF] + Array("the value is unchanged".utf8) }

    func makeCodec(_ context: MessageContext) -> any MessageCodec { self }

    func makeDecoder(_ request: DecodeRequest) -> any MessageDecoder {
        DatabaseDecoder(request.columns.map { request.fields[$0] })
    }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder {
        throw Self.readOnly
    }

    static func encode(_ value: some Encodable) -> [UInt8] {
        do { return Array(try JSONEncoder().encode(value)) } catch {
            preconditionFailure("cannot encode a row: \(error)")
        }
    }

    static func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) -> Value {
        do { return try JSONDecoder().decode(type, from: Data(bytes)) } catch {
            preconditionFailure("cannot decode a row: \(error)")
        }
    }

    static func batch(of rows: [[Database.Value]], _ fields: [Field]) -> ColumnBatch {
        let columns = fields.enumerated().map { index, field -> Column in
            let scalars = rows.map { row -> Scalar in
                // Every value is valid, so a capture's invalid key is empty, and its errors are NULL.
                if CellErrors.describes(field) { return field.name == CellErrors.fields[0].name ? .bytes([]) : .null }
                switch row[index] {
                case .null: return .null
                case .integer(let value): return .int64(value)
                case .text(let value): return .text(value)
                }
            }
            return Column(field.type.storage, scalars)
        }
        return ColumnBatch(columns, count: rows.count)
    }
}

private final class DatabaseDecoder: MessageDecoder {
    private let fields: [Field]

    init(_ fields: [Field]) { self.fields = fields }

    func decode(_ block: MessageBlock, in range: Range<Int>) -> DecodedMessages {
        let messages = range.map { index -> DatabaseFormat.Message in
            guard let value = unsafe block[index].value else { preconditionFailure("every change has a value") }
            let bytes = unsafe Array(value)
            return DatabaseFormat.decode(DatabaseFormat.Message.self, from: bytes)
        }
        let rows = DatabaseFormat.batch(of: messages.map(\.row), self.fields)
        let weights = Column(.int64, messages.map { Scalar.int64($0.weight) })
        return DecodedMessages(ChangeBatch(rows, weights: weights), records: Selection(range: range))
    }
}
