// Swift has no compile-time string definitions, so the commit reaches the executable through this file.
#include "commit.h"

const char *patina_commit(void) {
#ifdef PATINA_COMMIT
    return PATINA_COMMIT;
#else
    return 0;
#endif
}
