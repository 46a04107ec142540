// This release added no stored format, only the settings in its configuration file.

export { fixture } from "../e32ebbd9/fixture.ts";
