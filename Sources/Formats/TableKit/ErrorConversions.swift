package import Columns
package import ConnectorKit
package import CoreTypes

extension ConnectorError {
    package init(_ error: QueryError) {
        let domain: Domain = error.cause == .query ? .user : .external
        self.init(domain, retry: error.isRetryable ? .after(.seconds(1)) : .never, error.description)
        self = self.with(error.fault)
    }
}

extension QueryError {
    package var fault: JobFault {
        self.cause == .childLost ? .childLost : self.code == "unavailable-value" ? .needsSnapshot : .other
    }

    package var isRetryable: Bool { self.cause == .transient || self.cause == .childLost }

    /// Converts a connector error, rewriting its hint in SQL terms.
    package init(_ error: ConnectorError) {
        let cause: Cause =
            switch (error.domain, error.retry) {
            case (.reader, _): .readerGone
            case _ where error.fault == .childLost: .childLost
            case (_, .after): .transient
            case (.user, _): .query
            default: .permanent
            }
        self.init("connector", error.message.inSQLTerms, cause: cause)
    }
}

extension String {
    private static let sqlPhrases = [
        ("cannot use (distributed-files …): it", "the table"), ("cannot use (distributed-path …): it", "COPY"),
        ("cannot use (distributed-files …): option :", "the option "), (" with (distributed-files …)", ""),
        (":recursive true", "recursive => true"), (":recursive false", "recursive => false"),
        (" (recursive in SQL)", ""),
        (":encoding \"windows-1252\"", "encoding => 'windows-1252'"), (":overwrite true", "the option overwrite"),
        ("set :overwrite-partitions true", "set the option APPEND to add to them, set OVERWRITE_PARTITIONS"),
        (":format 'avro", "format => 'avro'"),
        (":format 'parquet", "format => 'parquet'"), (", or read the whole file with :format 'bytes", ""),
        ("cannot use (kafka-topic …): option :", "the option "), ("cannot use (kafka-topic …): it", "the Kafka table"),
        ("a job that reads (stdin)", "a query that reads '-'"),
    ]

    /// This connector message with its option names rewritten in SQL syntax.
    package var inSQLTerms: String { Self.sqlPhrases.reduce(self) { $0.replacing($1.0, with: $1.1) } }
}
