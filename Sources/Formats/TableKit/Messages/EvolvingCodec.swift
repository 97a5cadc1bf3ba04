package import Columns
package import ConnectorKit

/// A codec whose messages may each have their own fields, which the records of FluentAI keep.
package protocol EvolvingCodec: MessageCodec {
    /// Groups the indexes of a block's messages by their fields, or returns nil if the fields are fixed.
    ///
    /// Messages whose schema is unknown have no fields, and any decoder reports them as malformed.
    func groups(in block: MessageBlock) throws(QueryError) -> [(fields: [Field], messages: [Int])]?

    /// Returns the JSON text of the default values of the written schema, by the path of their fields.
    func defaultValues() throws(QueryError) -> [[String]: [UInt8]]
}

/// A codec whose messages contain JSON, which FluentAI reads without converting it to columns.
package protocol DocumentCodec: MessageCodec {
    /// Calls `body` with the index and the JSON text of each message that has a value.
    func forEachDocument(in block: MessageBlock, _ body: (Int, Bytes) -> Void)
}
