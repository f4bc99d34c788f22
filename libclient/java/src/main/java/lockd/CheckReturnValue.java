// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Target;

/** The method does nothing unless its result is used. Error Prone and IDEs know this name. */
@Documented
@Target(ElementType.METHOD)
@interface CheckReturnValue {}
