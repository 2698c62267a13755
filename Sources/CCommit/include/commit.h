#pragma once

/// The commit that this build was made from, or NULL if the build did not set PATINA_COMMIT.
const char *patina_commit(void);
