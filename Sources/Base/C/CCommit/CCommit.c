#include "CCommit.h"

/* `make` defines the commit for a working copy. In an archive, `git archive` substitutes it here (see .gitattributes). */
#ifndef WEIR_COMMIT
#define WEIR_COMMIT "$Format:%h$"
#endif

__attribute__((used)) const char weir_commit[] = WEIR_COMMIT;
