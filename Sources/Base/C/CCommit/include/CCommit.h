#ifndef WEIR_CCOMMIT_H
#define WEIR_CCOMMIT_H

/* The commit of this build. It starts with '$' if the commit is unknown. Platform looks up this symbol by name. */
extern const char weir_commit[];

#endif
