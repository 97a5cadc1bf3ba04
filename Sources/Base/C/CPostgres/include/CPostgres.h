#ifndef WEIR_CPOSTGRES_H
#define WEIR_CPOSTGRES_H
/*
 * libpq is loaded on first use, so that Weir builds and starts without it. These declarations follow the stable ABI of
 * libpq.so.5. The functions have the names of its manual, without the prefix `PQ`.
 */
typedef struct weir_pq_connection *weir_pq_connection_ref;
typedef struct weir_pq_result *weir_pq_result_ref;

struct weir_pq_option {
    char *keyword, *variable, *compiled, *value, *label, *display;
    int display_size;
};

#define WEIR_PQ_FUNCTIONS(DO) \
    DO(struct weir_pq_option *, conninfoParse, (const char *, char **)) \
    DO(void, conninfoFree, (struct weir_pq_option *)) \
    DO(weir_pq_connection_ref, connectStart, (const char *)) \
    DO(int, connectPoll, (weir_pq_connection_ref)) \
    DO(int, connectionNeedsPassword, (weir_pq_connection_ref)) \
    DO(void, finish, (weir_pq_connection_ref)) \
    DO(int, status, (weir_pq_connection_ref)) \
    DO(int, transactionStatus, (weir_pq_connection_ref)) \
    DO(int, backendPID, (weir_pq_connection_ref)) \
    DO(int, socket, (weir_pq_connection_ref)) \
    DO(int, serverVersion, (weir_pq_connection_ref)) \
    DO(char *, user, (weir_pq_connection_ref)) \
    DO(char *, db, (weir_pq_connection_ref)) \
    DO(char *, errorMessage, (weir_pq_connection_ref)) \
    DO(int, setErrorVerbosity, (weir_pq_connection_ref, int)) \
    DO(void *, setNoticeProcessor, (weir_pq_connection_ref, void (*)(void *, const char *), void *)) \
    DO(int, setnonblocking, (weir_pq_connection_ref, int)) \
    DO(int, sendQuery, (weir_pq_connection_ref, const char *)) \
    DO(int, sendPrepare, (weir_pq_connection_ref, const char *, const char *, int, const unsigned *)) \
    DO(int, sendDescribePrepared, (weir_pq_connection_ref, const char *)) \
    DO(int, flush, (weir_pq_connection_ref)) \
    DO(int, consumeInput, (weir_pq_connection_ref)) \
    DO(int, isBusy, (weir_pq_connection_ref)) \
    DO(weir_pq_result_ref, getResult, (weir_pq_connection_ref)) \
    DO(int, getCopyData, (weir_pq_connection_ref, void **, int)) \
    DO(int, putCopyData, (weir_pq_connection_ref, const void *, int)) \
    DO(int, putCopyEnd, (weir_pq_connection_ref, const char *)) \
    DO(int, resultStatus, (weir_pq_result_ref)) \
    DO(char *, resultErrorField, (weir_pq_result_ref, int)) \
    DO(int, ntuples, (weir_pq_result_ref)) \
    DO(int, nfields, (weir_pq_result_ref)) \
    DO(char *, fname, (weir_pq_result_ref, int)) \
    DO(unsigned, ftype, (weir_pq_result_ref, int)) \
    DO(int, fmod, (weir_pq_result_ref, int)) \
    DO(int, getisnull, (weir_pq_result_ref, int, int)) \
    DO(char *, getvalue, (weir_pq_result_ref, int, int)) \
    DO(void, clear, (weir_pq_result_ref)) \
    DO(void, freemem, (void *))

struct weir_pq {
#define WEIR_PQ_MEMBER(result, name, parameters) result(*name) parameters;
    WEIR_PQ_FUNCTIONS(WEIR_PQ_MEMBER)
#undef WEIR_PQ_MEMBER
};

/* Loads libpq and fills `functions`. Returns NULL, or the reason for a failure. */
const char *weir_pq_load(struct weir_pq *functions);

#endif
