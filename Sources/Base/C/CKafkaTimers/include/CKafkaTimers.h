#ifndef WEIR_CKAFKATIMERS_H
#define WEIR_CKAFKATIMERS_H

/* This target declares nothing. It replaces the C library's cnd_timedwait, which only librdkafka calls. */

#endif
